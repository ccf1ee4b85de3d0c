package membership

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// findCluster joins or bootstraps a cluster if this node looks for one.
func (m *Membership) findCluster(ctx context.Context) {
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
	isFirst := len(others) > 0 && m.chooseFounder(others) == m.cfg.ID && m.isSettled()
	if before.IsZero() && !m.lostCluster() && len(hosts) == 0 && !orphans && isFirst && !m.awaitsSeeds() {
		if err := m.bootstrap("lowest id among the nodes looking for a cluster"); err != nil {
			m.logger.Warn("cannot bootstrap a cluster", "error", err)
		}
	}
}

// chooseFounder returns the id of the node that is to bootstrap a cluster: the lowest of this node's
// id and others, ignoring other nodes that have Config.JoinOnly.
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

// joinCandidates returns, for a node that looks for a cluster, the members of other clusters that
// it may join and the nodes without a cluster. orphans is true if there are learners of another
// cluster: its members may be about to start.
func (m *Membership) joinCandidates(before roster.Roster) (hosts []joinCandidate, others []string, orphans bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.wantsOtherCluster(before) {
		return nil, nil, false
	}
	for id, p := range m.peers {
		switch {
		case !p.gossiping || p.info.Stopped:
		case p.info.Cluster == "":
			others = append(others, id)
		case p.info.Cluster == before.Cluster:
		case !p.info.Counted:
			orphans = true
		case !p.info.Discovering && !m.joinable.ids[p.info.Cluster]:
		case !p.info.Discovering || !before.Has(m.cfg.ID) || m.givesWayTo(id, p.info):
			hosts = append(hosts, joinCandidate{id, p.info.Address})
		}
	}
	slices.SortFunc(hosts, func(a, b joinCandidate) int { return cmp.Compare(a.id, b.id) })
	return hosts, others, orphans
}

// isAboutToJoin reports whether this node may give up its cluster of one in a moment: it has yet to
// dial its seeds, or they have led to another cluster.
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
	return len(hosts) > 0 || m.isEnding.Load()
}

// givesWayTo reports whether this node gives up its cluster of one for that of node id, which looks
// for another cluster, too. The cluster to which nothing was ever written is given up, otherwise
// the one with the higher node id. The caller holds m.mu.
func (m *Membership) givesWayTo(id string, other info) bool {
	if m.self.Written != other.Written {
		return other.Written
	}
	return id < m.cfg.ID
}

// isSettled reports whether no other node has appeared for Config.SettleFor.
func (m *Membership) isSettled() bool {
	return !m.knowsAny(func(_ string, p *peer) bool { return p.gossiping && time.Since(p.metAt) < m.cfg.SettleFor })
}

// loadingFactor is how many times longer nodes wait for a seed that accepts connections and closes
// them than for one that is away. A member does so while it loads its data. As the seed may also
// belong to another cluster, they do not wait for ever.
const loadingFactor = 12

// awaitsSeeds reports whether a seed without an answer may be a member that is still starting.
func (m *Membership) awaitsSeeds() bool {
	since := time.Since(m.startedAt)
	unheard := m.silentSeeds.Load()
	if unheard == nil { // before the first round of dialing
		return since < m.cfg.BootstrapAfter
	}
	for address, patience := range *unheard {
		if since < patience && !m.hasMetSince(address, time.Time{}) {
			return true
		}
	}
	return false
}

// joinCluster makes this node a learner in the cluster of host, unless its own roster is no longer
// before.
func (m *Membership) joinCluster(ctx context.Context, before roster.Roster, host joinCandidate) bool {
	a, err := m.call(ctx, host.id, host.address, message{Update: &rosterUpdate{}})
	if err != nil || a.Update == nil || !a.Update.Knowledge.Roster.Has(host.id) {
		m.logger.Debug("no cluster to join", "id", host.id, "address", host.address, "error", err)
		return false
	}
	r := a.Update.Knowledge.Roster
	if r.HasRemoved(m.cfg.ID) {
		m.endWith(ErrRemoved)
		return false
	}
	if err := m.checkID(ctx, host.id, host.address, a.Update.Knowledge); err != nil {
		return false
	}
	if !before.IsZero() && m.cfg.Writes() > 0 {
		why := ErrOtherHistory
		if !before.Has(m.cfg.ID) {
			// A learner only has copies, and other nodes did not wait for it before they dropped
			// tombstones.
			why = ErrRemoved
		}
		m.endWith(why)
		return false
	}
	if err := m.ledger.Join(before, r); err != nil {
		m.logger.Warn("cannot join the cluster", "id", host.id, "error", err)
		return false
	}
	m.logger.Info("joined a cluster", "cluster_id", r.Cluster, "members", len(r.Members()), "address", host.address)
	m.mergeUpdateOrLog(*a.Update)
	return true
}

// lostCluster reports whether this node was in a cluster and has no roster of it any more. Such a
// node bootstraps no cluster by itself: its own cluster may continue elsewhere, and clients expect
// its data there.
func (m *Membership) lostCluster() bool {
	return m.previousMembers != nil && m.ledger.Roster().IsZero()
}

// bootstrap makes this node the first member of a new cluster.
func (m *Membership) bootstrap(why string) error {
	if err := m.ledger.Join(roster.Roster{}, roster.New(m.cfg.ID)); err != nil {
		return err
	}
	m.update(func() { m.bootstrappedAt, m.admittedAt = time.Now(), m.cfg.Now() })
	m.logger.Info("bootstrapped a cluster", "cluster_id", m.ledger.Roster().Cluster, "why", why)
	return nil
}
