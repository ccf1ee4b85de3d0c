package membership

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/hashicorp/memberlist"
)

// errUnexpectedNode means that the node at a dialed address is not one that this node looks for.
var errUnexpectedNode = errors.New("an unexpected node is at that address")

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

// dialNode identifies the node at an address, and joins its gossip if it is enrolled or leads to a
// cluster that this node may join. Addresses are reused, so a member's address may now belong to a
// node of another cluster. Such a node only receives a ping.
func (m *Membership) dialNode(ctx context.Context, at netip.AddrPort, isSeed bool) error {
	ctx, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()
	id, err := m.cfg.Link.Identify(ctx, at.String())
	discovering := m.isDiscovering()
	switch {
	case err == nil && id == m.cfg.ID:
		return m.resolveDuplicate(ctx, at.String(), isSeed)
	case err == nil && m.ledger.Knowledge().HasEnrolled(id):
		if current, elsewhere := m.gossipsElsewhere(ctx, id, at); elsewhere {
			// Either the node has several addresses, or a clone is running at this one. Only the
			// node itself can distinguish the two. If the call fails, the next round repeats it.
			if isSeed {
				_, _ = m.call(ctx, id, current, message{Ping: true, Duplicate: at.String()})
			}
			return nil
		}
	case err == nil && discovering:
		err = m.followSeed(ctx, id, at.String(), isSeed)
	case err == nil && !m.isGone(id):
		// The node is joining this cluster and already gossips, but this node's address has
		// changed.
	case err == nil:
		err = m.pingStranger(ctx, id, at.String())
		if errors.Is(err, ErrOtherCluster) || errors.Is(err, errOtherName) {
			m.warnOnce("a node of another cluster is at the address of a member or seed; "+
				"if it lost its data directory, restart it with --join", fmt.Errorf("%w: %s", err, at))
		}
		if err == nil && isSeed {
			m.mergeRosterOf(ctx, id, at.String())
		}
		return errUnexpectedNode
	}
	if err != nil && !(isSeed && discovering) {
		return err
	}
	// A discovering node joins a seed even after an error. memberlist rejects incompatible nodes,
	// and its errors are the most specific.
	_, err = m.gossipList().Join([]string{at.String()})
	return err
}

// mergeRosterOf merges the roster of a seed that is not enrolled, if it has the same cluster id.
// This reunites a cluster whose nodes joined two clones of its first member concurrently. The next
// round dials the members that this node has learned about.
func (m *Membership) mergeRosterOf(ctx context.Context, id, address string) {
	if a, err := m.call(ctx, id, address, message{Update: &rosterUpdate{}}); err == nil && a.Update != nil {
		m.mergeUpdateOrLog(*a.Update)
	}
}

// followSeed requests the roster of the node at address, and adds the node to m.joinable if it is a
// seed, has no cluster, or is in this node's previous cluster.
func (m *Membership) followSeed(ctx context.Context, id, address string, isSeed bool) error {
	a, err := m.call(ctx, id, address, message{Update: &rosterUpdate{}})
	if err != nil {
		return err
	}
	cluster := ""
	if a.Update != nil {
		cluster = a.Update.Knowledge.Roster.Cluster
		if err := m.checkID(ctx, id, address, a.Update.Knowledge); err != nil {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if !isSeed && cluster != "" && !m.wasIn(cluster) {
		return errUnexpectedNode
	}
	m.joinable.add(id, cluster)
	return nil
}

// gossipsElsewhere returns the advertised address of node id, and reports whether the node is
// responding there although it differs from address.
func (m *Membership) gossipsElsewhere(
	ctx context.Context, id string, address netip.AddrPort,
) (current string, elsewhere bool) {
	p, _ := m.peerOf(id)
	if p.isGone() || p.unresponsive {
		return p.info.Address, false
	}
	return p.info.Address, !slices.Contains(resolveOrNone(ctx, p.info.Address), address)
}
