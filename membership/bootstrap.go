package membership

import (
	"context"
	"time"

	"github.com/protocol7/snakes/membership/internal/formation"
	"github.com/protocol7/snakes/membership/roster"
)

// facts returns the input for formation.Decide, without a poll.
func (m *Membership) facts(r roster.Roster) formation.Facts {
	f := m.gossipFacts(r)
	f.Flags = formation.Flags{
		HasSeeds: m.cfg.hasSeeds(), JoinOnly: m.cfg.JoinOnly, CannotJoin: m.cfg.CannotJoin,
		ClusterSize: m.cfg.ClusterSize, BootstrapExpect: m.cfg.BootstrapExpect,
		BootstrapAfter: m.cfg.BootstrapAfter, SettleFor: m.cfg.SettleFor,
	}
	f.HasDiscarded = !m.discarded.IsZero()
	f.HasMetClone = m.hasMetClone.Load()
	f.Round = m.round.Load()
	if why := m.unreachable.Load(); why != nil {
		f.Unreachable = *why
	}
	return f
}

// gossipFacts returns the facts about this node, whose roster is r, and about its peers.
func (m *Membership) gossipFacts(r roster.Roster) formation.Facts {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := formation.Facts{
		Saved: formation.Saved{
			ID: m.cfg.ID, Cluster: r.Cluster, Members: len(r.Members()), IsMember: r.Has(m.cfg.ID),
			HasWrites: m.self.Written, HasLostCluster: m.lostCluster(),
		},
		Uptime:        time.Since(m.startedAt),
		IsDiscovering: m.wantsOtherCluster(r),
		IsExiting:     m.isExiting.Load(),
		Exclusion:     m.exclusion,
		Unjoined:      m.unjoined,
	}
	for id, p := range m.peers {
		if i := &p.info; f.IsDiscovering && p.gossiping {
			f.Peers = append(f.Peers, formation.Peer{
				ID: id, Name: i.Name, Address: i.Address, Cluster: i.Cluster, IsJoinable: m.joinable.ids[i.Cluster],
				IsMember: i.Counted, IsDiscovering: i.Discovering, IsReplica: i.Replica, IsStopped: i.Stopped,
				JoinOnly: i.JoinOnly, HasWrites: i.Written, HasUnjoined: i.HasUnjoined,
				IsGone: p.isGone(), KnownFor: time.Since(p.metAt),
			})
		}
	}
	return f
}

// currentDecision returns the decision to report to operators. It must not be executed, because it
// includes an earlier poll.
func (m *Membership) currentDecision() formation.Decision {
	f := m.facts(m.ledger.Roster())
	f.Poll = m.lastPoll.Load()
	return formation.Decide(f)
}

// findCluster joins or bootstraps a cluster if formation.Decide allows that without a poll. It
// returns an error if a new cluster cannot be saved.
func (m *Membership) findCluster(ctx context.Context) error {
	before := m.ledger.Roster()
	d := formation.Decide(m.facts(before))
	if d.Action == formation.Bootstrap {
		return m.bootstrap(d)
	}
	if d.EndsExclusion {
		m.setExclusion(nil)
	}
	for _, host := range d.Hosts {
		if m.joinCluster(ctx, before, host) {
			break
		}
	}
	return nil
}

// joinCluster makes this node a learner in the cluster of host, and returns false if another host
// should be tried. It fails if the local roster is no longer before. A node whose data has writes from
// another cluster does not join, but reports a fatal error so that the caller can archive the data.
func (m *Membership) joinCluster(ctx context.Context, before roster.Roster, host formation.Peer) bool {
	a, err := m.call(ctx, host.ID, host.Address, message{Update: &rosterUpdate{}})
	if err != nil || a.Update == nil || !a.Update.Knowledge.Roster.Has(host.ID) {
		m.logger.Debug("no cluster to join", "id", host.ID, "address", host.Address, "error", err)
		return false
	}
	r := a.Update.Knowledge.Roster
	if r.HasRemoved(m.cfg.ID) {
		m.reportFatal(ErrRemoved)
		return false
	}
	if err := m.checkID(ctx, host.ID, host.Address, a.Update.Knowledge); err != nil {
		return false
	}
	if !m.passesJoinCheck(ctx, host, a) {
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
		m.logger.Warn("cannot join the cluster", "id", host.ID, "error", err)
		return false
	}
	m.logger.Info("joined a cluster", "cluster_id", r.Cluster, "members", len(r.Members()), "address", host.Address)
	m.mergeUpdateOrLog(*a.Update)
	return true
}

// lostCluster reports whether this node was in a cluster but no longer has its roster. Such a node
// never bootstraps a cluster, because the old one may still be running, and clients expect their
// data there.
func (m *Membership) lostCluster() bool {
	return m.previousMembers != nil && m.ledger.Roster().IsZero()
}

// bootstrap makes this node the first member of a new cluster.
func (m *Membership) bootstrap(d formation.Decision) error {
	if r := m.discarded; d.ResumesDiscarded {
		m.logger.Info("continuing the cluster of a cloned data directory", "cluster_id", r.Cluster)
		return m.enterCluster(roster.Roster{}, r, &founders{Cluster: r.Cluster, Count: d.Founders})
	}
	r := roster.New(m.cfg.ID)
	if err := m.enterCluster(roster.Roster{}, r, &founders{Cluster: r.Cluster, Count: d.Founders}); err != nil {
		return err
	}
	m.update(func() {
		m.bootstrappedAt = time.Now()
		m.admittedAt = m.cfg.Now()
	})
	m.logger.Info("bootstrapped a cluster", "cluster_id", m.ledger.Roster().Cluster, "why", d.Rule)
	return nil
}
