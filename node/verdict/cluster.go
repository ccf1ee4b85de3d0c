package verdict

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/client"
)

// cluster merges the views of all nodes.
type cluster struct {
	now        time.Time
	nodes      map[string]*node // by id
	responding []*node          // sorted by name
	// fleet is the cluster with all replicas; see withoutReplicas. It is the cluster itself if none was
	// omitted.
	fleet *cluster
	// isolation explains why the best node cannot reach a quorum. It is nil if the node has a
	// quorum or the cause is unknown.
	isolation *linkDiagnosis
}

// node holds everything that the views report about one node.
type node struct {
	id     string
	server string          // the URL that was queried, or empty
	view   *client.Members // the node's response, or nil; see err
	err    error
	self   client.Member            // the node's report about itself
	by     map[string]client.Member // all reports about the node, by the reporter's ID
	// link is the diagnosed connectivity problem at this node, or nil.
	link *linkDiagnosis
	// isUnreachable is set if the best node's isolation already explains this node's absence.
	isUnreachable bool
}

func newCluster(views []client.View, now time.Time) *cluster {
	c := &cluster{now: now, nodes: make(map[string]*node)}
	c.fleet = c
	for _, v := range views {
		if v.Err != nil {
			if v.ID != "" {
				n := c.findOrAdd(v.ID)
				n.server = v.Server
				n.err = v.Err
			}
			continue
		}
		n := c.findOrAdd(v.Members.SelfID)
		n.server = v.Server
		n.view = &v.Members
		n.err = nil
		for _, m := range v.Members.Members {
			c.findOrAdd(m.ID).by[n.id] = m
			if m.ID == n.id {
				n.self = m
			}
		}
	}
	c.responding = c.selectNodes(func(n *node) bool { return n.view != nil })
	return c
}

func (c *cluster) findOrAdd(id string) *node {
	n, found := c.nodes[id]
	if !found {
		n = &node{id: id, by: make(map[string]client.Member)}
		c.nodes[id] = n
	}
	return n
}

// selectNodes returns the nodes for which include returns true, sorted by name.
func (c *cluster) selectNodes(include func(*node) bool) (selected []*node) {
	for _, n := range c.nodes {
		if include(n) {
			selected = append(selected, n)
		}
	}
	sortNodes(selected)
	return selected
}

func sortNodes(nodes []*node) {
	slices.SortFunc(nodes, func(a, b *node) int {
		return cmp.Or(cmp.Compare(a.name(), b.name()), cmp.Compare(a.id, b.id))
	})
}

// members returns the nodes that count toward N in any view.
func (c *cluster) members() []*node {
	return c.selectNodes(func(n *node) bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(n.by)), isCounted)
	})
}

// silent returns the nodes that did not respond.
func (c *cluster) silent() []*node {
	return c.selectNodes(func(n *node) bool { return n.view == nil && len(n.by) > 0 })
}

// isCounted reports whether m counts toward N, the size of the roster.
func isCounted(m client.Member) bool { return !m.Learner && m.State != "joining" }

// isDown reports whether state means that a member is not running.
func isDown(state string) bool { return state == "failed" || state == "stopped" }

// status returns n's report about itself. If n has not responded, it returns the report with the
// oldest state change. Reports that n is down take precedence, because the other nodes have not
// noticed yet.
func (n *node) status() client.Member {
	if n.view != nil {
		return n.self
	}
	if len(n.by) == 0 {
		return client.Member{ID: n.id}
	}
	return slices.MinFunc(slices.Collect(maps.Values(n.by)), func(a, b client.Member) int {
		return cmp.Or(
			compareBools(isDown(b.State), isDown(a.State)),
			a.Since.Compare(b.Since),
			cmp.Compare(a.State, b.State),
		)
	})
}

func (n *node) name() string { return cmp.Or(n.status().Name, n.id) }

// uniqueName returns the name of n, or its id if another node has the same name.
func (c *cluster) uniqueName(n *node) string {
	for _, other := range c.nodes {
		if other != n && other.name() == n.name() {
			return n.id
		}
	}
	return n.name()
}

// label returns the display name of n, which includes its address if the name is not unique.
func (c *cluster) label(n *node) string {
	if c.uniqueName(n) == n.name() {
		return n.name()
	}
	return n.name() + " at " + n.status().Address
}

// url returns the URL of n, which has responded.
func (n *node) url() string {
	return cmp.Or(n.server, client.ServerURL(n.self.Address, n.view.TLS))
}

// urlOf returns the URL of the node at address, which uses TLS if the best node does.
func (c *cluster) urlOf(address string) string { return client.ServerURL(address, c.bestView().TLS) }

func (c *cluster) bestView() *client.Members { return c.bestNode().view }

// bestNode returns the node whose view represents the cluster. Among writable nodes, it is the one
// that has noticed the most failures. If no node is writable, it is the one that sees the most
// members alive, preferably a synced one. A joining node is the last choice.
func (c *cluster) bestNode() *node {
	return slices.MaxFunc(c.responding, func(a, b *node) int {
		if a.view.Writable && b.view.Writable {
			return cmp.Compare(b.view.Alive, a.view.Alive)
		}
		return cmp.Or(
			compareBools(a.view.Writable, b.view.Writable),
			compareBools(a.self.State != "joining", b.self.State != "joining"),
			cmp.Compare(a.view.Alive, b.view.Alive),
			compareBools(a.self.Synced, b.self.Synced),
		)
	})
}

// compareBools is positive if only a is true, and negative if only b is.
func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// isWritable reports whether any responding node accepts writes.
func (c *cluster) isWritable() bool {
	return slices.ContainsFunc(c.responding, func(n *node) bool { return n.view.Writable }) &&
		c.hasSyncedMajority() && !c.isBlockedByLeave()
}

// isEstablished reports whether n has responded and has met the members that it knows.
func (n *node) isEstablished() bool {
	return n.view != nil && n.self.State != "joining" && n.self.State != "syncing"
}

// reportsLost reports whether n considers other failed or suspect.
func (n *node) reportsLost(other *node) bool {
	state := other.by[n.id].State
	return state == "failed" || state == "suspect"
}

// areSeparated reports whether a and b are both established, and each has lost or never met the
// other.
func areSeparated(a, b *node) bool {
	hasLost := func(a, b *node) bool {
		_, found := b.by[a.id]
		return !found || a.reportsLost(b)
	}
	return a.isEstablished() && b.isEstablished() && hasLost(a, b) && hasLost(b, a)
}

// findSides returns the responding nodes by side. Sides that accept writes come first.
func (c *cluster) findSides() [][]*node {
	var sides [][]*node
	rest := slices.Clone(c.responding)
	for len(rest) > 0 {
		side := []*node{rest[0]}
		rest = rest[1:]
		for i := 0; i < len(side); i++ { // the loop appends to side
			rest = slices.DeleteFunc(rest, func(n *node) bool {
				if areSeparated(side[i], n) {
					return false
				}
				side = append(side, n)
				return true
			})
		}
		sortNodes(side)
		sides = append(sides, side)
	}
	slices.SortStableFunc(sides, func(a, b []*node) int {
		return cmp.Or(cmp.Compare(countWriters(b), countWriters(a)), cmp.Compare(len(b), len(a)))
	})
	return sides
}

func countWriters(side []*node) (writers int) {
	for _, n := range side {
		if n.view.Writable {
			writers++
		}
	}
	return writers
}

func namesOf(nodes []*node) (names []string) {
	for _, n := range nodes {
		names = append(names, n.name())
	}
	return names
}
