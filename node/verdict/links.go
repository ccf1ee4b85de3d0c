package verdict

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

// remedy describes why one node cannot reach another, and how to fix it. In do, {from} is replaced
// by the name of the connecting node and {port} by the port of the target.
type remedy struct {
	reason, do string
	command    func(host, url string) string
}

var remedies = map[client.Cause]remedy{
	client.CauseRefused: {
		"the connection is refused, so the node is not running or a firewall rejects it",
		"Start the node if it is not running. Otherwise allow TCP and UDP to port {port} on its machine. " +
			"Test the connection from the machine of {from}:",
		requestTo("/-/healthy"),
	},
	client.CauseSilent: {
		"connections time out, so a firewall is dropping packets, the address is wrong, or the machine is off",
		"Check that its machine is running, and allow TCP and UDP to port {port} there. " +
			"Test the connection from the machine of {from}:",
		requestTo("/-/healthy"),
	},
	client.CauseNoRoute: {
		"there is no route to that address",
		"Check that its machine is running and has that address. Then check the route on the machine of {from}:",
		func(host, _ string) string { return "ip route get " + text.Quote(host) },
	},
	client.CauseNoNetwork: {
		"its own machine has no network connection or no route to that address",
		"Check the cable, the switch and the IP address. The node reconnects automatically. On the machine of {from}:",
		command("ip -brief address"),
	},
	client.CauseHangs: {
		"it accepts connections but does not respond to requests",
		"Check whether the node is hung or overloaded.",
		requestTo("/-/ready"),
	},
	client.CauseLarge: {
		"small packets arrive but full-size packets are lost, which indicates an MTU problem such as a tunnel",
		"Lower the MTU of both machines to the path MTU, or allow ICMP so that path MTU discovery works. " +
			"Test with a full-size packet from the machine of {from}:",
		func(host, _ string) string { return "ping -c 3 -M do -s 1472 " + text.Quote(host) },
	},
	client.CauseUDP: {
		"TCP works but UDP does not, so the node may be marked as failed",
		"Allow UDP to port {port} as well. To list the firewall rules on its machine:",
		command("nft list ruleset"),
	},
	client.CauseSecret: {
		"they do not share a cluster secret",
		"Start all nodes with the same --secret-file. To add the first secret, restart them all together, " +
			"because a node with a secret cannot reach those without one. " +
			"To see whether a node has reloaded or rejected that file, run on its machine:",
		command("snakes events"),
	},
	client.CauseClock: {
		"their clocks are hours apart",
		"Correct the clocks. On each machine:",
		command("timedatectl status"),
	},
	client.CauseOtherNode: {
		"a different node responds at that address",
		"If that node is a replacement, start it with --join. Otherwise give the missing node an --advertise " +
			"address that no other node uses. " +
			"To see which node responds:",
		requestTo("/-/members?format=text"),
	},
	client.CauseNotSnakes: {
		"the server at that address is not a snakes node",
		"Start the node with a different --port, or with an --advertise address that reaches it. " +
			"To see which server responds:",
		requestTo("/-/"),
	},
	client.CauseRelease: {
		"their versions are incompatible",
		"Stop the older node, and start it with the release of the other. To see its version:",
		requestTo("/-/members?format=text"),
	},
}

// unknownCause is the remedy for causes that later releases add.
var unknownCause = remedy{
	"it does not respond as expected", "Check its events.",
	func(_, url string) string { return snakesCommand("events", url) },
}

func requestTo(path string) func(host, url string) string {
	return func(_, url string) string { return curlCommand(url, path) }
}

func command(line string) func(host, url string) string {
	return func(string, string) string { return line }
}

// describe fills in the remedy for a link from the node named from to the node to, whose URL is
// url.
func (r remedy) describe(to client.LinkProblem, from, url string) (reason string, do Step) {
	host, port, _ := net.SplitHostPort(to.Address)
	reason = r.reason
	if to.Source != "" {
		reason += fmt.Sprintf("; it connects from %s, so it may be behind NAT and need an --advertise address",
			to.Source)
	}
	return reason, Step{strings.NewReplacer("{port}", port, "{from}", from).Replace(r.do), r.command(host, url)}
}

func findRemedy(cause client.Cause) remedy {
	if r, found := remedies[cause]; found {
		return r
	}
	return unknownCause
}

// Why explains cause, the reason why the node to is unreachable.
func Why(to client.LinkProblem, cause client.Cause) string {
	reason, _ := findRemedy(cause).describe(to, "", "")
	return reason
}

// linkDiagnosis describes a connectivity problem at one node, and how to fix it.
type linkDiagnosis struct {
	cause  client.Cause
	what   string // the cause as a sentence that names the nodes
	reason string // the cause as a sentence without names
	do     Step
}

func (d *linkDiagnosis) problem(node string) Problem {
	return Problem{Code: CodeLinkBroken, Word: Degraded, Node: node, What: d.what, Do: d.do.Do, Command: d.do.Command}
}

// brokenLink is a failed connection in one direction.
type brokenLink struct {
	from, to client.LinkProblem
	cause    client.Cause
}

// brokenLinks returns the broken links that any node reports, each once.
func (c *cluster) brokenLinks() []brokenLink {
	found := make(map[string]brokenLink)
	add := func(from, to client.LinkProblem, cause client.Cause) {
		if cause != "" && !(cause == client.CauseOtherNode && c.isReplaced(to)) {
			found[from.ID+to.ID+string(cause)] = brokenLink{from, to, cause}
		}
	}
	for _, isSender := range []bool{false, true} { // the sender's own reports replace the others
		for _, n := range c.responding {
			self := client.LinkProblem{ID: n.id, Name: n.name(), Address: n.self.Address}
			for _, t := range n.view.Troubles {
				if isSender {
					add(self, t, t.Cause)
				} else {
					add(t, self, t.Back)
				}
			}
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b brokenLink) int {
		return cmp.Or(cmp.Compare(a.to.Name, b.to.Name), cmp.Compare(a.from.Name, b.from.Name),
			cmp.Compare(a.cause, b.cause), cmp.Compare(a.from.ID+a.to.ID, b.from.ID+b.to.ID))
	})
}

// isReplaced reports whether a new node has taken over the name and address of t. The members
// forget t within seconds in that case.
func (c *cluster) isReplaced(t client.LinkProblem) bool {
	return slices.ContainsFunc(c.responding, func(n *node) bool {
		return n.id != t.ID && n.name() == t.Name && n.self.Address == t.Address
	})
}

// fault is a cause, attributed to one node, that breaks one or more links.
type fault struct {
	at       client.LinkProblem
	cause    client.Cause
	from, to []client.LinkProblem // nodes that cannot reach at, and nodes that at cannot reach
}

// findFaults returns the faults that explain all broken links. Of the two nodes of a link, the
// fault is assumed at the one with more broken links.
func findFaults(links []brokenLink) (faults []*fault) {
	linksOf := make(map[string]int)
	for _, l := range links {
		linksOf[l.from.ID]++
		linksOf[l.to.ID]++
	}
	for _, l := range links {
		at := l.to
		if linksOf[l.from.ID] > linksOf[l.to.ID] || l.cause == client.CauseNoNetwork {
			at = l.from
		}
		i := slices.IndexFunc(faults, func(f *fault) bool { return f.at.ID == at.ID && f.cause == l.cause })
		if i < 0 {
			i = len(faults)
			faults = append(faults, &fault{at: at, cause: l.cause})
		}
		if at.ID == l.to.ID {
			faults[i].from = append(faults[i].from, l.from)
		} else {
			faults[i].to = append(faults[i].to, l.to)
		}
	}
	return faults
}

// diagnose turns a fault into a description and advice.
func (c *cluster) diagnose(f *fault) *linkDiagnosis {
	from := f.from
	to := f.at
	var what string
	if len(from) == 0 {
		from = []client.LinkProblem{f.at}
		to = f.to[0]
		what = fmt.Sprintf("%s cannot reach %s", c.linkLabel(f.at), joinNames(c.linkLabels(f.to)))
	} else {
		what = fmt.Sprintf("%s cannot reach %s at %s", joinNames(c.linkLabels(from)), to.Name, to.Address)
	}
	reason, do := findRemedy(f.cause).describe(to, c.linkLabel(from[0]), c.urlOf(to.Address))
	return &linkDiagnosis{f.cause, what + ": " + reason + ".", capitalize(reason) + ".", do}
}

// linkProblems reports the broken links whose cause is known. It omits faults at down nodes and the
// fault that isolates the best node, because other problems cover them. It records its diagnoses in
// c, so it must run before those problems are collected.
func (c *cluster) linkProblems() (problems []Problem) {
	for _, f := range findFaults(c.brokenLinks()) {
		n := c.findOrAdd(f.at.ID)
		n.link = c.diagnose(f)
		switch {
		case n.view == nil && isDown(n.status().State):
			continue
		// Refused connections may just mean that the other nodes are not running.
		case c.isolation == nil && c.lacksMajority(n) && len(f.from) == 0 && f.cause != client.CauseRefused:
			c.isolation = n.link
			for _, t := range f.to {
				c.findOrAdd(t.ID).isUnreachable = true
			}
			continue
		}
		problems = append(problems, n.link.problem(f.at.Name))
	}
	return problems
}

// lacksMajority reports whether n is the best node and still sees too few members for a write.
func (c *cluster) lacksMajority(n *node) bool {
	return !c.isWritable() && n == c.bestNode() && n.view.Alive < n.view.Quorum
}

// linkLabel is label for a node of a broken link, which may be unknown to the cluster.
func (c *cluster) linkLabel(t client.LinkProblem) string {
	if n := c.nodes[t.ID]; n != nil && len(n.by) > 0 {
		return c.label(n)
	}
	return t.Name
}

func (c *cluster) linkLabels(nodes []client.LinkProblem) (labels []string) {
	for _, t := range nodes {
		labels = append(labels, c.linkLabel(t))
	}
	return labels
}

// splitProblem reports a network partition. names holds the node names of each side.
func (c *cluster) splitProblem(sides [][]*node, names [][]string) Problem {
	p := Problem{
		Code: CodePartition,
		Word: Split,
		What: fmt.Sprintf("Network partition: these groups of nodes are running but cannot reach each other: %s.",
			joinSides(names)),
	}
	p.Do, p.Command = c.testLink(sides[0][0], sides[1][0])
	for _, f := range findFaults(c.brokenLinks()) {
		// With these causes the nodes can connect, so the network is not at fault.
		if f.cause == client.CauseSecret || f.cause == client.CauseClock || f.cause == client.CauseRelease {
			diagnosis := c.diagnose(f)
			p.Do = diagnosis.reason + " " + diagnosis.do.Do
			p.Command = diagnosis.do.Command
			break
		}
	}
	return p
}

// unreachedProblems reports each running node that some other nodes cannot reach for an unknown
// reason. linkProblems covers the known causes.
func (c *cluster) unreachedProblems() (problems []Problem) {
	for _, to := range c.responding {
		if !to.isEstablished() || to.link != nil {
			continue
		}
		from := c.selectNodes(func(n *node) bool { return n != to && n.isEstablished() && n.reportsLost(to) })
		if len(from) == 0 {
			continue
		}
		p := Problem{
			Code: CodeLinkBroken, Word: Degraded, Node: to.name(),
			What: fmt.Sprintf("%s is running, but %s cannot reach it.", to.name(), joinNames(namesOf(from))),
		}
		p.Do, p.Command = c.testLink(from[0], to)
		problems = append(problems, p)
	}
	return problems
}

// testLink explains how to repair and test the link between two running nodes.
func (c *cluster) testLink(from, to *node) (do, command string) {
	return fmt.Sprintf("Allow TCP and UDP between the nodes on their advertised ports. "+
		"On the machine of %s, test the connection to %s:",
		from.name(), to.name()), curlCommand(c.urlOf(to.self.Address), "/-/healthy")
}
