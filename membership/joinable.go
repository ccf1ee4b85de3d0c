package membership

import (
	"net/netip"

	"github.com/hashicorp/memberlist"
)

// joinableClusters records the clusters that a discovering node may join, which are those that its
// seeds lead to. The node must not join a cluster merely because that cluster contacts it. The
// cluster may be looking for a dead member whose address this node has inherited. Membership.mu
// guards the fields.
type joinableClusters struct {
	// ids holds the id of every cluster that one of the nodes below has been in.
	ids map[string]bool
	// nodes holds the ids of the seeds, and of other discovering nodes that this node has met.
	nodes map[string]bool
}

// add records a node and its cluster, which is "" if it has none yet. If the node joins another
// cluster later, this node may follow it.
func (l *joinableClusters) add(id, cluster string) {
	if l.nodes == nil {
		l.nodes = make(map[string]bool)
		l.ids = make(map[string]bool)
	}
	l.nodes[id] = true
	if cluster != "" {
		l.ids[cluster] = true
	}
}

// mayGossipWith reports whether this node may gossip with node id, whose info is i. Nodes of other
// clusters are rejected, unless the other node is discovering, or this node is discovering and may
// join the other cluster. As a side effect, it records the clusters that the joinable nodes and the
// nodes of this cluster move to. The caller holds m.mu.
func (m *Membership) mayGossipWith(id string, i info) bool {
	p := m.peers[id]
	wasInThisCluster := p != nil && p.info.Cluster != "" && p.info.Cluster == m.self.Cluster
	if m.joinable.nodes[id] || wasInThisCluster {
		m.joinable.add(id, i.Cluster)
	}
	return i.Cluster == m.self.Cluster || i.Discovering || m.self.Discovering && m.joinable.ids[i.Cluster]
}

// recordDiscoveringNodes adds the discovering nodes from a state exchange to m.joinable, if this
// node is discovering too.
func (m *Membership) recordDiscoveringNodes(nodes []*memberlist.Node) {
	for _, n := range nodes {
		i, err := gossipDelegate{m}.parseNode(n)
		m.mu.Lock()
		if err == nil && m.self.Discovering && i.Discovering && n.Name != m.cfg.ID {
			m.joinable.add(n.Name, i.Cluster)
		}
		m.mu.Unlock()
	}
}

// recordSeedNodes adds the seeds that are already gossiping to m.joinable, because dialNode does
// not see them. ids holds the ids of the gossiping nodes by address.
func (m *Membership) recordSeedNodes(ids map[netip.AddrPort]string, seeds []netip.AddrPort) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, seed := range seeds {
		if p := m.peers[ids[seed]]; p != nil && m.self.Discovering {
			m.joinable.add(ids[seed], p.info.Cluster)
		}
	}
}

// addJoinable records that a seed leads to node id and its cluster.
func (m *Membership) addJoinable(id, cluster string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.joinable.add(id, cluster)
}
