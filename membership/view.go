package membership

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership/roster"
)

// stateEntry is the state of a member and when it entered it, as this node sees it.
type stateEntry struct {
	state State
	since time.Time
}

// stateChange is a change of a member's state.
type stateChange struct {
	member Member
	before State
}

func (v stateChange) log(logger hclog.Logger) {
	facts := []any{"node", v.member.Name, "state", string(v.member.State)}
	if v.before != "" {
		facts = append(facts, "before", string(v.before))
	}
	logger.Info("member changed state", append(facts, "address", v.member.Address, "id", v.member.ID)...)
}

// cachedSnapshot is a snapshot and the version of the ledger from which it was made.
type cachedSnapshot struct {
	snapshot *Snapshot
	changes  uint64 // Ledger.Changes
}

// invalidateSnapshot derives what this node says about itself from what it knows, and makes the
// next snapshot a new one. The caller holds m.mu.
func (m *Membership) invalidateSnapshot() {
	force := m.ledger.Roster()
	if force.HasRemoved(m.cfg.ID) {
		m.endWith(ErrRemoved)
	}
	m.applyRoster(force, m.cfg.Now())
	m.stale.Store(true)
}

// snapshotLocked returns the current snapshot. The caller holds m.mu.
func (m *Membership) snapshotLocked() *Snapshot {
	// Must be read first, so that a concurrent change invalidates this snapshot.
	changes := m.ledger.Changes()
	last := m.cached.Load()
	if last != nil && !m.stale.Load() && last.changes == changes {
		return last.snapshot
	}
	now := m.cfg.Now()
	known := m.ledger.Knowledge()
	// The ledger may not have called back yet, and decisions are based on this snapshot.
	m.applyRoster(known.Roster, now)
	s := &Snapshot{
		Cluster: m.cfg.Cluster, ClusterID: known.Roster.Cluster, Self: m.cfg.ID,
		Size: m.cfg.ClusterSize, HasSeeds: m.cfg.hasSeeds(), Admitted: m.admittedAt, Announcing: m.isAnnouncing,
	}
	if known.Roster.IsZero() {
		s.Waiting = m.waiting
	}
	s.Foreign = m.foreign
	for _, r := range m.ledger.Rosters() {
		s.Rosters = append(s.Rosters, r.Members())
	}
	maps.DeleteFunc(m.peers, func(id string, p *peer) bool {
		return !p.gossiping && !known.HasEnrolled(id) // nothing depends on such a node
	})
	ids := slices.Concat(known.Roster.Members(), known.Learners, slices.Collect(maps.Keys(m.peers)), []string{m.cfg.ID})
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if member, shown := m.buildMember(id, known, now); shown {
			s.Members = append(s.Members, member)
		}
	}
	for id := range m.states {
		if _, shown := s.Member(id); !shown {
			delete(m.states, id)
		}
	}
	var before any
	if last != nil {
		before = last.snapshot.View
	}
	s.View = m.cfg.View(s, before)
	m.cached.Store(&cachedSnapshot{s, changes})
	m.stale.Store(false)
	return s
}

// logStateChanges logs the changes of members' states since its last call.
func (m *Membership) logStateChanges() {
	m.mu.Lock()
	m.snapshotLocked()
	moves := m.stateChanges
	m.stateChanges = nil
	m.mu.Unlock()
	for _, move := range moves {
		move.log(m.logger)
	}
}

// pause waits for d. It returns false if ctx ends before.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}

// applyRoster records which roster is in force. The caller holds m.mu.
func (m *Membership) applyRoster(force roster.Roster, now time.Time) {
	if m.started.Load() && !force.Equal(m.roster) {
		m.rosterChanges++
		if force.Has(m.cfg.ID) && !m.roster.Has(m.cfg.ID) {
			m.admittedAt = now
		}
	}
	if !force.Equal(m.roster) {
		m.describeVacancies(force)
	}
	m.roster = force
	m.refreshSelf(force, now)
}

// refreshSelf updates what this node says about itself, with a new time if anything changes. The
// new time is above all earlier ones, even if the clock was set back. The caller holds m.mu.
func (m *Membership) refreshSelf(force roster.Roster, now time.Time) {
	self := m.self
	counted := force.Has(m.cfg.ID)
	if counted != self.Counted {
		// What is complete for a learner is not for a member. And what a node has as the only
		// member of its cluster is not complete for a learner in another one: it would count at
		// once.
		self.Synced = false
	}
	self.Cluster, self.Counted, self.Discovering = force.Cluster, counted, m.wantsOtherCluster(force)
	self.JoinOnly = m.cfg.JoinOnly && force.IsZero()
	self.Written = self.Written || m.cfg.Writes() > 0
	if equalIgnoringTime(self, m.published) && m.published.At == m.lastInfoAt {
		return
	}
	m.lastInfoAt = max(now.UnixNano(), m.lastInfoAt+1)
	self.At = m.lastInfoAt
	m.self = self
	m.published = self
	m.infoChanges++
}

// wantsOtherCluster reports whether this node should join another cluster than that of its roster
// r: it has none, or it has seeds and is the only member, or it is a learner and no member gossips
// any more. The caller holds m.mu.
func (m *Membership) wantsOtherCluster(r roster.Roster) bool {
	switch {
	case r.IsZero():
		return true
	case !m.cfg.hasSeeds() || r.HasRemoved(m.cfg.ID):
		return false
	case r.Has(m.cfg.ID):
		return len(r.Members()) == 1
	}
	for _, p := range m.peers {
		if p.gossiping && p.info.Counted && p.info.Cluster == r.Cluster {
			return false
		}
	}
	return true
}

func (m *Membership) selfState(force roster.Roster) State {
	switch {
	case force.IsZero():
		return Joining
	case !force.Has(m.cfg.ID):
		return Syncing
	case m.self.Stopped:
		return Stopped
	case m.self.Draining:
		return Draining
	}
	return Alive
}

// publicState returns the state of a peer, and whether snapshots show it. Enrolled nodes are always
// shown. Others are shown while they gossip and either look for a cluster or are about to be
// enrolled in this one.
func (p *peer) publicState(id string, known roster.Knowledge) (State, bool) {
	counted := known.Roster.Has(id)
	switch {
	case !counted && !known.HasEnrolled(id):
		// It will be enrolled as soon as the disk allows.
		ours := p.info.Cluster == known.Roster.Cluster && !known.Roster.IsZero()
		return Joining, (p.info.Discovering || ours) && !p.isGone() && !known.Roster.HasRemoved(id)
	case p.info.Stopped:
		return Stopped, true
	case p.isGone():
		return Failed, true
	case !counted:
		return Syncing, true
	case p.unresponsive:
		return Suspect, true
	case p.info.Draining:
		return Draining, true
	}
	return Alive, true
}

// isGone reports whether a peer does not gossip, has announced that it stops, or is presumed dead.
// A peer that gossips but does not answer is not gone.
func (p *peer) isGone() bool { return !p.gossiping || p.info.Stopped || p.presumedDead }

// isGone reports whether node id is gone, as far as this node can tell.
func (m *Membership) isGone(id string) bool {
	p, _ := m.peerOf(id)
	return id != m.cfg.ID && p.isGone()
}

// newcomerTime is for how many probe intervals a member that this node has never heard is not
// reported as failed. Rosters and gossip spread independently, and when many nodes join, gossip is
// slower.
const newcomerTime = 10

// newcomerState returns the state of a node that does not gossip with this one. If the node was
// enrolled or has begun to count a moment ago, other nodes must have heard it, so it is not
// reported as failed yet. The caller holds m.mu.
func (m *Membership) newcomerState(id string, counted bool, now time.Time) State {
	if p, known := m.peers[id]; !m.started.Load() || known && !p.metAt.IsZero() {
		return Failed
	}
	state := Syncing
	if counted {
		state = Suspect
	}
	switch before, known := m.states[id]; {
	case !known || before.state == Joining:
		return state
	case before.state == state && now.Sub(before.since) < newcomerTime*m.cfg.ProbeInterval:
		return state
	case before.state == Syncing && counted:
		return state
	}
	return Failed
}

// expireNewcomers updates the states of nodes for which newcomerTime has ended.
func (m *Membership) expireNewcomers() {
	now := m.cfg.Now()
	for _, member := range m.Snapshot().Members {
		waits := member.State == Suspect || member.State == Syncing
		if waits && now.Sub(member.Since) >= newcomerTime*m.cfg.ProbeInterval && m.isGone(member.ID) {
			m.update(func() {})
			return
		}
	}
}

// buildMember returns the public form of a node, and whether snapshots show it. It records changes
// of its state. The caller holds m.mu.
func (m *Membership) buildMember(id string, known roster.Knowledge, now time.Time) (Member, bool) {
	member := Member{ID: id, Counted: known.Roster.Has(id), Enrolled: known.HasEnrolled(id), Vacant: roster.IsVacancy(id)}
	i := m.self
	shown := true
	if id == m.cfg.ID {
		member.State = m.selfState(known.Roster)
		member.Live = true
	} else {
		p, found := m.peers[id]
		if !found {
			p = &peer{info: info{Name: id[:8]}}
		}
		i = p.info
		member.State, shown = p.publicState(id, known)
		member.Live = member.Enrolled && !p.isGone() && !p.unresponsive && (member.Counted || i.Cluster == known.Roster.Cluster)
	}
	if !shown {
		return Member{}, false
	}
	before, hadState := m.states[id]
	if member.State == Failed {
		member.State = m.newcomerState(id, member.Counted, now)
	}
	if !hadState || before.state != member.State {
		m.states[id] = stateEntry{member.State, now}
	}
	member.Name = i.Name
	member.Address = i.Address
	member.Version = i.Version
	member.Disk = i.Disk
	member.Protocol = i.Protocol
	// A statement made as a learner does not hold for a member.
	member.Synced = i.Synced && (i.Counted || !member.Counted)
	member.Since = m.states[id].since
	if before.state != member.State && (hadState || id != m.cfg.ID) {
		m.stateChanges = append(m.stateChanges, stateChange{member, before.state})
	}
	return member, true
}
