package verdict

import (
	"fmt"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/text"
)

// ExclusionPrefix starts the reason why a node that may not join its cluster serves no keys. Released nodes and
// commands exchange it, so it must not change.
const ExclusionPrefix = "This node cannot join its cluster: "

// SuspensionPrefix starts the reason why a node that has bootstrapped a cluster by mistake serves only level one.
// Like ExclusionPrefix, it must not change.
const SuspensionPrefix = "This node serves only level one: "

// addBootstrapAdvice completes the problem that n is in no cluster and does not bootstrap one.
func addBootstrapAdvice(p *Problem, n *node) {
	p.Code = CodeBootstrapWaiting
	p.Do = "If the cluster exists, make its members reachable and check --join. " +
		"For a new cluster, start all its nodes without --join-only, and remove unused addresses from --join. " +
		"The node retries automatically. Its events show each attempt:"
	p.LastResort = &Step{
		Do: "If you are sure that no cluster exists, restart one of the nodes that --join lists once without " +
			"--join and --join-only. It bootstraps a new, empty cluster. To wait until this node has joined:",
		Command: snakesCommand("status --wait ready --timeout 10m", n.url()),
	}
}

// isSuspended reports whether the responding node n has bootstrapped a cluster although another one expects it.
func (n *node) isSuspended() bool {
	return strings.HasPrefix(unreadyReason(n.view, "default write level reachable"), SuspensionPrefix)
}

// staysOut reports whether the responding node n serves no keys at the default level because of another cluster.
// Its writes then fail for the same reason as its join.
func (n *node) staysOut() bool {
	isExcluded := strings.HasPrefix(unreadyReason(n.view, "default write level reachable"), ExclusionPrefix)
	return (isExcluded || n.isSuspended()) && unreadyReason(n.view, "joined") != ""
}

// twoClustersProblems returns the problem that nodes are in contact with a different cluster of the
// same name.
func (c *cluster) twoClustersProblems() []Problem {
	var reporters []*node
	var addresses []string
	for _, n := range c.responding {
		if len(n.view.ForeignNodes) > 0 && !n.isSuspended() {
			reporters = append(reporters, n)
			addresses = append(addresses, n.view.ForeignNodes...)
		}
	}
	if len(reporters) == 0 {
		return nil
	}
	slices.Sort(addresses)
	addresses = slices.Compact(addresses)
	first := reporters[0].view
	p := Problem{
		Code: CodeTwoClusters,
		Word: Split,
		What: fmt.Sprintf("Two clusters are named %s, and they do not share data: %s %s met the other cluster at %s.",
			first.Cluster, joinNames(namesOf(reporters)), text.Plural(len(reporters), "has", "have"),
			joinNames(addresses)),
		Do: "Suspend automatic replacement of machines, and choose the cluster to keep. " +
			"Export any keys that you need from the other cluster. Then stop all its nodes, " +
			"move their data directories aside, and start them with --join and --join-only. " +
			"Import the keys with --if-absent. " +
			"If the clusters are meant to be separate, remove these addresses from --join and forget any member " +
			"that had them. To see the members and key counts of the other cluster:",
		Command: snakesCommand("members", c.urlOf(first.ForeignNodes[0])),
	}
	isDisplaced := func(m client.Member) bool { return isCounted(m) && isDown(m.State) && m.Address == addresses[0] }
	if i := slices.IndexFunc(first.Members, isDisplaced); i >= 0 && len(addresses) == 1 {
		p.Do = fmt.Sprintf("If that node is %[1]s and has lost its data, restart it with --join %[2]s. "+
			"If it has keys in databases or stored tokens, first back it up with -r 1 and move its data "+
			"directory aside, and restore its databases only under unused numbers, with --into. "+
			"If its cluster is intended, stop this cluster's nodes, or forget %[1]s and remove its "+
			"address from --join. To see the members and key counts of the other cluster:",
			first.Members[i].Name, reporters[0].self.Address)
	}
	return []Problem{p}
}

// adviseTakeover returns the step with which the learner n replaces the lost member, or nil if another member
// remains. The first member of a new cluster may be lost before any learner has caught up.
func (c *cluster) adviseTakeover(n, lost *node) *Step {
	if n.view.Known != 1 || !n.self.Learner {
		return nil
	}
	step := &Step{
		Do: fmt.Sprintf("As a last resort, if it is permanently lost, let %s take its place "+
			"with the data that it has:", n.name()),
		Command: snakesCommand("forget "+text.Quote(c.uniqueName(lost))+" --force", n.url()),
	}
	if !n.self.Synced {
		step.Command = snakesCommand("recover --accept-loss", n.url()) + " && " + step.Command
	}
	return step
}

// invitationProblems reports a learner that was invited into a cluster without a quorum. The inviter may be the
// leftover of a cluster that the new nodes were meant to replace, but it may also have the only data.
func (c *cluster) invitationProblems() []Problem {
	i := slices.IndexFunc(c.responding, func(n *node) bool { return n.view.InvitedBy != "" })
	if v := c.bestView(); i < 0 || v.Alive >= v.Quorum {
		return nil
	}
	n := c.responding[i]
	return []Problem{{
		Code: CodeInvitedWithoutQuorum, Word: Degraded, Node: n.name(),
		What: fmt.Sprintf("%s has joined an existing cluster, because the member at %s has it as a seed and "+
			"invited it.", c.label(n), n.view.InvitedBy),
		Do: "If you wanted a new cluster, stop all old and new nodes, move the data directories of the new ones " +
			"aside, and start only those again. To list the old members:",
		Command: snakesCommand("members", n.url()),
	}}
}

// ignoredExpectProblems warns of the nodes that have --bootstrap-expect without --join.
func (c *cluster) ignoredExpectProblems() (problems []Problem) {
	for _, n := range c.running() {
		if s := n.reportedSettings(); s != nil && s.BootstrapExpectIgnored {
			problems = append(problems, Problem{
				Code: CodeBootstrapExpectIgnored, Word: OK, Node: n.name(),
				What: fmt.Sprintf("%s would bootstrap a second cluster after losing its data, because "+
					"--bootstrap-expect has no effect without --join.", c.label(n)),
				Do: "Restart the node with the addresses of all members in --join.",
			})
		}
	}
	return problems
}
