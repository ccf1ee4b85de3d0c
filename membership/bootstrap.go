package membership

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// findCluster joins a cluster if this node is discovering and has met a member of one. Otherwise it
// bootstraps a cluster if this node is the founder among the nodes without a cluster.
func (m *Membership) findCluster(ctx context.Context) {
	if m.cfg.CannotJoin != nil {
		return
	}
	before := m.ledger.Roster()
	hosts, others, orphans := m.joinCandidates(before)
	for _, host := range hosts {
		if m.joinCluster(ctx, before, host) {
			return
		}
	}
	if m.cfg.guardsBootstrap() {
		return // see bootstrapIfUnanimous
	}
	if !before.IsZero() || m.knowsOfCluster() || len(hosts) > 0 || orphans || len(others) == 0 || m.awaitsSeeds() {
		return
	}
	var err error
	switch count := len(others) + 1; {
	case !m.discarded.IsZero() && m.hasMetClone.Load() && !m.isExiting.Load():
		// The clones have chosen this founder already. With the cluster id of their image, groups of clones that
		// meet later still merge.
		m.logger.Info("continuing the cluster of a cloned data directory", "cluster_id", m.discarded.Cluster)
		err = m.enterCluster(before, m.discarded, &founders{Cluster: m.discarded.Cluster, Count: count})
	case m.chooseFounder(others) == m.cfg.ID && m.isSettled():
		err = m.bootstrap("lowest id among the nodes looking for a cluster", count)
	}
	if err != nil {
		m.logger.Warn("cannot bootstrap a cluster", "error", err)
	}
}

// chooseFounder returns the id of the node that is to bootstrap a cluster: the lowest of this
// node's id and others, ignoring other nodes that have Config.JoinOnly.
func (m *Membership) chooseFounder(others []string) string {
	founder := m.cfg.ID
	for _, id := range others {
		if p, _ := m.peerOf(id); !p.info.JoinOnly {
			founder = min(founder, id)
		}
	}
	return founder
}

// joinCandidate is a member of a cluster that this node may join.
type joinCandidate struct{ id, address string }

// joinCandidates classifies the gossiping nodes for a discovering node whose roster is before.
// hosts are the members of clusters that this node may join, and others are the ids of the nodes
// without a cluster. orphans is true if there are learners of another cluster, whose members may be
// about to start.
func (m *Membership) joinCandidates(before roster.Roster) (hosts []joinCandidate, others []string, orphans bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.wantsOtherCluster(before) {
		return nil, nil, false
	}
	for id, p := range m.peers {
		switch {
		case !p.gossiping || p.info.Stopped:
		case p.info.Cluster == "" && p.info.Replica:
			// It is not among the founders.
		case p.info.Cluster == "":
			others = append(others, id)
		case p.info.Cluster == before.Cluster:
			// It is already in this node's cluster.
		case !p.info.Counted:
			orphans = true
		case !p.info.Discovering && !m.joinable.ids[p.info.Cluster]:
			// No seed leads to its cluster.
		case !p.info.Discovering || !before.Has(m.cfg.ID) || m.yieldsTo(id, p.info):
			hosts = append(hosts, joinCandidate{id, p.info.Address})
		}
	}
	slices.SortFunc(hosts, func(a, b joinCandidate) int { return cmp.Compare(a.id, b.id) })
	return hosts, others, orphans
}

// isAboutToJoin reports whether this node may soon abandon its single-node cluster, because it has
// not dialed its seeds yet or they have led to another cluster.
func (m *Membership) isAboutToJoin() bool {
	if !m.cfg.hasSeeds() {
		return false
	}
	select {
	case <-m.discovered:
	default:
		return true
	}
	hosts, _, _ := m.joinCandidates(m.ledger.Roster())
	return len(hosts) > 0 || m.isExiting.Load()
}

// yieldsTo decides between two single-node clusters that are both discovering. It reports whether
// this node abandons its cluster for that of node id. A cluster without writes yields to one with
// writes. Otherwise the node with the higher id yields. The caller holds m.mu.
func (m *Membership) yieldsTo(id string, other info) bool {
	if m.self.Written != other.Written {
		return other.Written
	}
	return id < m.cfg.ID
}

// isSettled reports whether no node other than a replica has started gossiping within the last
// Config.SettleFor.
func (m *Membership) isSettled() bool {
	return !m.anyPeer(func(_ string, p *peer) bool {
		return p.gossiping && !p.info.Replica && time.Since(p.metAt) < m.cfg.SettleFor
	})
}

// loadingFactor multiplies the wait for a seed that accepts connections and then closes them, as a
// member does while it loads its data. The wait is still limited, because a node with a different
// cluster name behaves in the same way.
const loadingFactor = 12

// awaitsSeeds reports whether this node is still waiting for an unresponsive seed, which may be a
// member that is starting.
func (m *Membership) awaitsSeeds() bool {
	since := time.Since(m.startedAt)
	silent := m.silentSeeds.Load()
	if silent == nil { // before the first round of dialing
		return since < m.cfg.BootstrapAfter
	}
	for address, timeout := range *silent {
		if since < timeout && !m.hasMetSince(address, time.Time{}) {
			return true
		}
	}
	return false
}

// joinCluster makes this node a learner in the cluster of host, and returns false if another host
// should be tried. It fails if the local roster is no longer before. A node whose data has writes from
// another cluster does not join, but reports a fatal error so that the caller can archive the data.
func (m *Membership) joinCluster(ctx context.Context, before roster.Roster, host joinCandidate) bool {
	a, err := m.call(ctx, host.id, host.address, message{Update: &rosterUpdate{}})
	if err != nil || a.Update == nil || !a.Update.Knowledge.Roster.Has(host.id) {
		m.logger.Debug("no cluster to join", "id", host.id, "address", host.address, "error", err)
		return false
	}
	r := a.Update.Knowledge.Roster
	if r.HasRemoved(m.cfg.ID) {
		m.reportFatal(ErrRemoved)
		return false
	}
	if err := m.checkID(ctx, host.id, host.address, a.Update.Knowledge); err != nil {
		return false
	}
	if !m.passesJoinCheck(ctx, host.id, a) {
		return true
	}
	if m.needsCallBack() && !m.isReachableFrom(ctx, a.Update) {
		return false
	}
	if !before.IsZero() && m.cfg.Writes() > 0 {
		why := ErrOtherHistory
		if !before.Has(m.cfg.ID) {
			// A learner holds only copies of the members' data. That data may be stale, because the
			// members do not have to wait for a removed learner before they purge tombstones.
			why = ErrRemoved
		}
		m.reportFatal(why)
		return false
	}
	if err := m.enterCluster(before, r, a.Founders); err != nil {
		m.logger.Warn("cannot join the cluster", "id", host.id, "error", err)
		return false
	}
	m.logger.Info("joined a cluster", "cluster_id", r.Cluster, "members", len(r.Members()), "address", host.address)
	m.mergeUpdateOrLog(*a.Update)
	return true
}

// lostCluster reports whether this node was in a cluster but no longer has its roster. Such a node
// never bootstraps a cluster, because the old one may still be running, and clients expect their
// data there.
func (m *Membership) lostCluster() bool {
	return m.previousMembers != nil && m.ledger.Roster().IsZero()
}

// knowsOfCluster reports whether this node has lost a cluster or is excluded from one, and so must not bootstrap one.
func (m *Membership) knowsOfCluster() bool { return m.lostCluster() || m.Snapshot().Exclusion != nil }

// bootstrap makes this node the first member of a new cluster. count is the number of nodes that
// have met to bootstrap it, including this one.
func (m *Membership) bootstrap(why string, count int) error {
	r := roster.New(m.cfg.ID)
	if err := m.enterCluster(roster.Roster{}, r, &founders{Cluster: r.Cluster, Count: count}); err != nil {
		return err
	}
	m.update(func() {
		m.bootstrappedAt = time.Now()
		m.admittedAt = m.cfg.Now()
	})
	m.logger.Info("bootstrapped a cluster", "cluster_id", m.ledger.Roster().Cluster, "why", why)
	return nil
}
