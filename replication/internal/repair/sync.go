package repair

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
)

const (
	// grace is how long a write that a peer has seen may be missing here before it is pulled.
	// Lower, and writes that are on their way are transferred twice; higher, and lost ones are
	// missing for longer.
	grace = 500 * time.Millisecond
	// callTimeout is how long a peer may take to open a pull or to make a page. Lower, and slow peers
	// cannot be pulled from; higher, and one that hangs holds up others for longer.
	callTimeout = 10 * time.Second
	// minBackoff and maxBackoff bound the pause after a pull that failed.
	minBackoff = 250 * time.Millisecond
	maxBackoff = 30 * time.Second
	// awayAfter is how long this node must have heard of no peer to count as having been away: a few
	// exchanges.
	awayAfter = 3 * time.Second
	// pollPause is how often a Syncer checks for work that no exchange announces, such as a change of
	// the roster. idlePause is for a node that has all it should have: each check wakes an idle
	// process, which costs more than the check itself.
	pollPause = 100 * time.Millisecond
	idlePause = time.Second
)

// Syncer is the asking side of catch-up: it pulls from other nodes what this one lacks, from one at
// a time. Safe for concurrent use.
type Syncer struct {
	cfg     config
	monitor *Monitor
	Busy    func() bool   // Coordinator.Busy; tests replace it before Run
	Grace   time.Duration // see the constant; tests replace it before the first exchange
	wake    wait.Signal   // there may be something to do

	// isLossAccepted: the operator has given up what only absent members have.
	isLossAccepted atomic.Bool

	// Only run uses these fields.
	throttle  throttle
	syncError error // the last result of SyncState.Sync

	*peers               // whose mutex guards the fields below, too
	lastHeard  time.Time // of any peer
	returnedAt time.Time // when this node heard of a peer again after it had been away
	damaged    int       // how many records were damaged at the last check
	// seenAtDamage is what this node had seen when it last found more damage; nil if it never did.
	seenAtDamage *seen.Set
	stats        SyncStats
}

// SyncStats counts what a Syncer did since it was made.
type SyncStats struct {
	// Complete, Incomplete and Failed are numbers of pulls: those that brought all, those in
	// which a record could not be read where it came from, and those that ended before.
	Complete, Incomplete, Failed uint64
	// Records and Bytes are what came and was applied, or discarded as something newer was here.
	Records, Bytes uint64
	// LastComplete is when the last pull was completed; zero if none was.
	LastComplete time.Time
	// Mismatches is how often a peer was found that has seen the same but has another digest. One that
	// lasts counts once.
	Mismatches uint64
	// Mended is how many damaged records were replaced.
	Mended uint64
	// Unexplained is how many records peers have under keys for which this node has none, although it
	// has seen their dots. They were not copied.
	Unexplained uint64
}

func newSyncer(cfg config, monitor *Monitor) *Syncer {
	s := &Syncer{
		cfg: cfg, monitor: monitor, peers: monitor.peers, Busy: cfg.Coordinator.Busy, Grace: grace, wake: make(wait.Signal, 1),
		throttle: throttle{bytesPerSecond: cfg.SyncLimit},
	}
	monitor.heard = func(id string, local, remote kv.Status) {
		s.compareDigests(id, local, remote)
		s.Heard(id, remote.Seen)
	}
	return s
}

// Heard takes what a peer has seen, which must not be changed any more. It does not block.
//
// A write that was just made is on its way from its coordinator to both nodes, and must not be
// pulled only because the peer was quicker. So the first set with something new is kept as pending
// until all of it has arrived. What is still missing after the grace time will not arrive by
// itself.
func (s *Syncer) Heard(id string, remote *seen.Set) {
	member, _ := s.cfg.Members.View().Member(id)
	local := s.cfg.Replica.Seen()
	now := time.Now()
	life := s.cfg.Replica.Memory.LifeOf(id)
	s.mu.Lock()
	p := s.peer(id)
	if now.Sub(s.lastHeard) > awayAfter {
		for _, each := range s.byID {
			each.isAway = true
			each.isUpToDate = false
		}
		s.returnedAt = now
		s.cfg.Replica.SyncState.FallBehind()
	}
	s.lastHeard = now
	s.clearPending(id, p, local)
	switch {
	case !member.Synced:
		// Its seen set does not show which records it has.
	case p.isAway:
		// The peer is new or back, or this node is. What is missing is not on its way.
		p.pending, p.pendingLife, p.pendingSince, p.retry = remote, life, now.Add(-s.Grace), retry{}
		p.repair = retry{}
	case p.pending == nil:
		p.pending = remote
		p.pendingLife = life
		p.pendingSince = now
	}
	p.isAway = p.isAway && !member.Synced
	s.clearPending(id, p, local)
	s.mu.Unlock()
	s.wake.Send()
}

// clearPending records the pending set of a peer as pulled if all of it is in local, this node's
// seen set. The caller holds s.mu.
func (s *Syncer) clearPending(id string, p *peer, local *seen.Set) {
	if p.pending == nil || p.pending.Missing(local) > 0 {
		return
	}
	s.cfg.Replica.Memory.RecordPull(id, p.pendingLife, p.pending) // as a pull that finds nothing to transfer
	p.pending = nil
	p.isUpToDate = p.isUpToDate || !p.isAway
	if p.retry.isPending {
		p.retry = retry{}
	}
}

// pause returns how long to wait before the next check. It is short while something can become due
// that no exchange announces: a pull, or that this node counts.
func (s *Syncer) pause() time.Duration {
	if view := s.cfg.Members.View(); !view.InForce(view.Self) || s.cfg.Replica.SyncState.Phase() != replica.Current {
		return pollPause
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.byID {
		if p.pending != nil {
			return pollPause
		}
	}
	return idlePause
}

// AcceptLoss gives up what only absent members have: this node becomes synced once it has pulled
// from every live synced member, however few those are. It is for an operator who knows that the
// others are gone for good, and does nothing on a node that is synced.
func (s *Syncer) AcceptLoss() {
	s.isLossAccepted.Store(!s.Synced())
	s.wake.Send()
}

// Synced reports whether this node has all that it should have, as Members say. Once it has, that
// stays so, but for a moment when it becomes a member, and if its data turns out to be an old copy.
func (s *Syncer) Synced() bool { return s.cfg.Replica.CheckSynced() == nil }

// Progress returns how far the pull under way has got, and for how many members this node waits.
func (s *Syncer) Progress() (p replica.SyncProgress) {
	if pulling := s.cfg.Replica.SyncState.Pulling.Load(); pulling != nil {
		p = *pulling
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cfg.Replica.SyncState.Phase() == replica.CatchingUp && !s.isLossAccepted.Load() {
		p.Awaited = quorum.Awaited(s.cfg.Members.View(), false, s.isPulled)
	}
	return p
}

// isPulled reports whether a pull from a member was completed that counts. The caller holds s.mu.
func (s *Syncer) isPulled(id string) bool {
	p := s.byID[id]
	return p != nil && p.isPulled
}

// Stats returns what was done so far.
func (s *Syncer) Stats() SyncStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stats
}

// run catches up until ctx ends. It starts no goroutines and is called once.
func (s *Syncer) run(ctx context.Context) {
	for s.updatePhase(); ; s.updatePhase() {
		for id := s.nextSource(); id != "" && ctx.Err() == nil; id = s.nextSource() {
			s.pullFrom(ctx, id)
			s.updatePhase()
		}
		if s.wake.Await(ctx, s.pause()) != nil {
			return
		}
	}
}

// updatePhase leads this node to the phase that it is ready for, see replica.Phase, and reports to
// Members whether it is synced.
func (s *Syncer) updatePhase() {
	view, state := s.cfg.Members.View(), s.cfg.Replica.SyncState // one View, so that all is said of the same member
	hasEntered := state.Enter(view)
	s.mu.Lock()
	if hasEntered {
		// The peers may not have known of the change when this node pulled from them, so that a majority
		// without this node has acknowledged writes since.
		for _, p := range s.byID {
			p.isPulled = false
		}
	}
	hasData := quorum.CaughtUp(view, state.Phase() == replica.Comparing, s.isLossAccepted.Load(), s.isPulled)
	s.mu.Unlock()
	if hasData && s.monitor.Checked() {
		err := state.Sync(view)
		if err != nil && s.syncError == nil {
			s.cfg.Logger.Error("cannot mark this node as synced", "error", err)
		}
		s.syncError = err
	}
	s.mu.Lock()
	if quorum.IsUpToDate(view, func(id string) bool { p := s.byID[id]; return p != nil && p.isUpToDate }) {
		state.CatchUp()
	}
	s.mu.Unlock()
	isSynced := state.Phase() <= replica.Behind
	if isSynced != view.Synced {
		s.cfg.Logger.Info(map[bool]string{true: "node has caught up", false: "node has to catch up"}[isSynced])
	}
	if isSynced != view.Synced || hasEntered {
		s.isLossAccepted.Store(s.isLossAccepted.Load() && !isSynced)
		s.cfg.Members.SetSynced(isSynced)
	}
}

// nextSource returns the id of a peer to pull from now, empty if there is none.
func (s *Syncer) nextSource() string {
	if errors.Is(s.cfg.Store.Writable(), kv.ErrReadOnly) {
		return "" // nothing can be stored until a restart; a full disk may have room again
	}
	view := s.cfg.Members.View()
	local := s.cfg.Replica.Seen()
	now := time.Now()
	if len(view.Rosters) > 0 {
		s.cfg.Replica.Memory.Retain(func(id string) bool { _, known := view.Member(id); return known })
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	phase := s.cfg.Replica.SyncState.Phase()
	s.updateDamage()
	hasLost := ""                                 // it may replace lost records, which is less urgent than what is missing
	start := rand.IntN(max(1, len(view.Members))) // so that not all nodes pull from the same one
	for i := range view.Members {
		m := view.Members[(start+i)%len(view.Members)]
		if m.ID == view.Self {
			continue
		}
		p := s.peer(m.ID)
		p.isAway = p.isAway || !m.Live
		// A node that is not synced answers no pulls. Before the first exchange, a pull could hide that
		// this node's data is an old copy.
		if !m.Live || !m.Synced || !p.isCompared() {
			continue
		}
		s.clearPending(m.ID, p, local)
		if phase == replica.Behind && !p.isUpToDate && p.pending == nil && view.Counts(m.ID) {
			p.isUrgent = true // it was not synced when it was heard, so its seen set did not count
			s.monitor.wake.Send()
		}
		// A node that catches up pulls from each member even if no exchange showed anything missing: that
		// may be outdated.
		isDue := p.pending != nil && now.Sub(p.pendingSince) >= s.Grace || phase == replica.CatchingUp && !p.isPulled && view.Counts(m.ID)
		if isDue && !now.Before(p.retry.nextAt) {
			return m.ID
		}
		if view.Synced && s.mayReplaceLost(p) {
			hasLost = m.ID
		}
	}
	return hasLost
}

// pullFrom pulls from one peer and records the result.
func (s *Syncer) pullFrom(ctx context.Context, id string) {
	life := s.cfg.Replica.Memory.LifeOf(id) // if the peer is in a later one by now, what is recorded is void
	began := time.Now()
	local, replacesLost := s.seenForPull(id)
	set, err := s.pullRecords(ctx, id, local)
	if ctx.Err() != nil {
		return
	}
	s.cfg.Replica.SyncState.Pulling.Store(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.peer(id)
	if replacesLost {
		s.recordReplaced(p, err)
	}
	p.isUpToDate = p.isUpToDate || !began.Before(s.returnedAt) && (err == nil || errors.Is(err, kv.ErrIncomplete))
	if err == nil {
		s.cfg.Replica.Memory.RecordPull(id, life, set)
		p.isPulled = true
		p.retry = retry{}
		// The pull was newer than what was pending. A peer that has lost some of that would otherwise be
		// pulled from again and again.
		p.pending = nil
		s.stats.Complete++
		s.stats.LastComplete = time.Now()
		return
	}
	if errors.Is(err, kv.ErrIncomplete) {
		s.stats.Incomplete++
	} else {
		s.stats.Failed++
	}
	if replacesLost {
		s.cfg.Logger.Warn("cannot replace all lost records", "node", id, "error", err)
		return // a pull of what is missing may be completed without them
	}
	p.retry.delay(minBackoff, maxBackoff)
	if next := time.Now().Add(yieldFactor * time.Since(began)); errors.Is(err, errNoSpace) && next.After(p.retry.nextAt) {
		p.retry.nextAt = next // each attempt transfers all the values that do not fit
	}
	p.retry.isPending = p.pending != nil
	s.cfg.Logger.Warn("pull failed", "node", id, "error", err, "again_in", time.Until(p.retry.nextAt))
}
