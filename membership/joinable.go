package membership

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/hashicorp/memberlist"
)

// errForeignNode is why a node is not joined that has the address of another one.
var errForeignNode = errors.New("an unexpected node is at that address")

// joinableClusters has the clusters that a node without a cluster may join: those to which its
// seeds lead. It joins no other, because any node that has the secret may look for a dead member at
// an address that now belongs to this node. Guarded by Membership.mu.
type joinableClusters struct {
	// ids are the clusters of nodes at seeds and of fellows.
	ids map[string]bool
	// fellows are the nodes at seeds, and nodes that also look for a cluster and have met this one:
	// their seeds led them here.
	fellows map[string]bool
}

// add adds a node and its cluster, which is "" if it has none yet. The node may join another
// cluster later, and this node with it.
func (l *joinableClusters) add(id, cluster string) {
	if l.fellows == nil {
		l.fellows = make(map[string]bool)
		l.ids = make(map[string]bool)
	}
	l.fellows[id] = true
	if cluster != "" {
		l.ids[cluster] = true
	}
}

// mayGossipWith reports whether this node gossips with node id, which has the info i. Nodes of
// other clusters are rejected, with two exceptions: the other node looks for a cluster, or this
// node looks for one and its seeds lead to that of the other node. The caller holds m.mu.
func (m *Membership) mayGossipWith(id string, i info) bool {
	if p := m.peers[id]; m.joinable.fellows[id] || p != nil && p.info.Cluster != "" && p.info.Cluster == m.self.Cluster {
		m.joinable.add(id, i.Cluster)
	}
	return i.Cluster == m.self.Cluster || i.Discovering || m.self.Discovering && m.joinable.ids[i.Cluster]
}

// recordFellows records which of the nodes, with which this one has exchanged its state, also look
// for a cluster.
func (m *Membership) recordFellows(nodes []*memberlist.Node) {
	for _, n := range nodes {
		i, err := gossipDelegate{m}.parseNode(n)
		m.mu.Lock()
		if err == nil && m.self.Discovering && i.Discovering && n.Name != m.cfg.ID {
			m.joinable.add(n.Name, i.Cluster)
		}
		m.mu.Unlock()
	}
}

// recordSeedNodes records which seeds are nodes that gossip with this one already, because these
// are not dialed. ids has the ids of such nodes by address.
func (m *Membership) recordSeedNodes(ids map[netip.AddrPort]string, seeds []netip.AddrPort) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, seed := range seeds {
		if p := m.peers[ids[seed]]; p != nil && m.self.Discovering {
			m.joinable.add(ids[seed], p.info.Cluster)
		}
	}
}

// dialNode joins the gossip of the node at an address, if this node looks for it. Addresses are
// reused: a node that has the address of a member may belong to another cluster. It learns nothing
// except that the member is being looked for.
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
			// The node has several addresses, or another process runs on a copy of its data. Only the
			// node itself can tell. If the call fails, the next round of dialing repeats it.
			if isSeed {
				_, _ = m.call(ctx, id, current, message{Ping: true, Duplicate: at.String()})
			}
			return nil
		}
	case err == nil && discovering:
		err = m.followSeed(ctx, id, at.String(), isSeed)
	case err == nil && !m.isGone(id):
		// It looks for this cluster, and the address of this node has changed since.
	case err == nil:
		err = m.pingStranger(ctx, id, at.String())
		if errors.Is(err, ErrOtherCluster) || errors.Is(err, errOtherName) {
			m.warnOnce("a node of another cluster is at the address of a member or seed; if it lost its data directory, restart it with --join",
				fmt.Errorf("%w: %s", err, at))
		}
		if err == nil && isSeed {
			m.mergeRosterOf(ctx, id, at.String())
		}
		return errForeignNode
	}
	if err != nil && !(isSeed && discovering) {
		return err
	}
	// Dial a seed in any case: memberlist has the best error messages, and rejects nodes that do
	// not fit.
	_, err = m.gossipList().Join([]string{at.String()})
	return err
}

// mergeRosterOf merges the roster of a node, if it is of this cluster. That may be the first contact
// of two parts of the cluster, if nodes have joined two copies of its first member at once. The next
// round dials the members that this node learns of.
func (m *Membership) mergeRosterOf(ctx context.Context, id, address string) {
	if a, err := m.call(ctx, id, address, message{Update: &rosterUpdate{}}); err == nil && a.Update != nil {
		m.mergeUpdateOrLog(*a.Update)
	}
}

// followSeed records to which cluster the node at an address leads.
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
	ours := isSeed || cluster == ""
	for _, i := range m.previousMembers {
		ours = ours || i.Cluster == cluster
	}
	if !ours {
		return errForeignNode
	}
	m.joinable.add(id, cluster)
	return nil
}

// gossipsElsewhere reports whether this node gossips with node id at another address than the given
// one, and returns that address.
func (m *Membership) gossipsElsewhere(ctx context.Context, id string, address netip.AddrPort) (current string, elsewhere bool) {
	p, _ := m.peerOf(id)
	return p.info.Address, !p.isGone() && !p.unresponsive && !slices.Contains(resolveOrNone(ctx, p.info.Address), address)
}
