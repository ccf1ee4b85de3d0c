package repair

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
)

const (
	// grace is how long the Syncer waits for a write that a peer has seen before it pulls the
	// write. With a lower value, writes in flight are transferred twice. With a higher value,
	// missed writes are repaired later.
	grace = 500 * time.Millisecond
	// callTimeout is how long a peer may take to open a pull or to continue a page. With a lower value,
	// pulls from slow peers fail. With a higher value, a hanging peer delays other pulls for
	// longer.
	callTimeout = 10 * time.Second
	// maxPageTime limits a page whose transfer keeps making progress. It is below replica.MinTombstoneAge, so that no
	// record arrives after the tombstone of a later delete has been purged.
	maxPageTime = 100 * time.Second
	// minBackoff and maxBackoff bound the delay after a failed pull.
	minBackoff = 250 * time.Millisecond
	maxBackoff = 30 * time.Second
	// awayAfter is how long this node must have had no contact with any peer to consider itself
	// absent. It spans a few exchanges.
	awayAfter = 3 * time.Second
	// pollPause is how often the Syncer checks for work that no exchange announces, such as a
	// roster change. idlePause replaces it on a node that is up to date, because waking an idle
	// process costs more than the check itself.
	pollPause = 100 * time.Millisecond
	idlePause = time.Second
)

// Syncer is the receiving side of catch-up. It pulls missing records from its peers, one peer at a
// time, and advances this node's replica.Phase. It is safe for concurrent use.
type Syncer struct {
	cfg     config
	monitor *Monitor
	Busy    func() bool   // Coordinator.Busy; tests replace it before Run
	Grace   time.Duration // see the constant; tests replace it before the first exchange
	wake    wait.Signal   // signalled when there may be work to do

	// isLossAccepted is true after AcceptLoss, until the node is synced.
	isLossAccepted atomic.Bool

	// Only run uses these fields.
	throttle  throttle
	syncError error // the last result of SyncState.Sync

	*peers               // its mutex also guards the fields below
	lastHeard  time.Time // when any peer last reported its status, or this node was the only member
	returnedAt time.Time // when this node last regained contact after an absence
	damaged    int       // the number of corrupt records at the last check
	// seenAtDamage is this node's seen set when damaged last increased, or nil if it never did.
	seenAtDamage *seen.Set
	// unverified has the writes that a match of the digests must include, see noteMerge.
	unverified seen.Set
	stats      SyncStats
}

// SyncStats counts the work of a Syncer since it was created.
type SyncStats struct {
	// Complete, Incomplete and Failed count pulls by outcome. A pull is incomplete if the source
	// could not read a record, and failed after any other error.
	Complete, Incomplete, Failed uint64
	// Records and Bytes count the pulled records, including those that were discarded because this
	// node had a newer one.
	Records, Bytes uint64
	// LastComplete is when the last complete pull finished, or zero if there was none.
	LastComplete time.Time
	// Mismatches counts how often a peer had the same seen set but a different digest. A persistent
	// mismatch counts once.
	Mismatches uint64
	// Repaired counts the corrupt records that were replaced.
	Repaired uint64
	// Unexplained counts the records that a peer offered for keys that have no record on this node,
	// although this node has seen their dots. They were not copied.
	Unexplained uint64
}

func newSyncer(cfg config, monitor *Monitor) *Syncer {
	s := &Syncer{
		cfg:      cfg,
		monitor:  monitor,
		peers:    monitor.peers,
		Busy:     cfg.Coordinator.Busy,
		Grace:    grace,
		wake:     make(wait.Signal, 1),
		throttle: throttle{bytesPerSecond: cfg.SyncLimit},
	}
	monitor.heard = func(id string, local, remote kv.Status) {
		s.compareDigests(id, local, remote)
		s.ObservePeer(id, remote.Seen)
	}
	return s
}

// ObservePeer processes the seen set that peer id reported in an exchange. The set must not be
// modified afterwards. ObservePeer does not block.
//
// A recent write may still be in flight from its coordinator to this node, and should not be pulled
// merely because the peer received it first. The first reported set with a missing write is
// therefore kept as pending until all its writes have arrived. Writes that are still missing after
// the grace period are pulled.
func (s *Syncer) ObservePeer(id string, remote *seen.Set) {
	member, _ := s.cfg.Members.View().Member(id)
	local := s.cfg.Replica.Seen()
	now := time.Now()
	generation := s.cfg.Replica.SyncHistory.GenerationOf(id)
	s.mu.Lock()
	p := s.peer(id)
	if now.Sub(s.lastHeard) > awayAfter {
		// This node was partitioned from all peers, or has just started.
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
		// The seen set of a peer that is not synced does not show which records it has.
	case p.isAway && !member.Replica:
		// One of the two nodes is new or has returned. The missing writes are not in flight, so
		// skip the grace period and any backoff.
		p.pending = remote
		p.pendingGeneration = generation
		p.pendingSince = now.Add(-s.Grace)
		p.retry = retry{}
		p.repair = retry{}
	case p.pending == nil:
		p.pending = remote
		p.pendingGeneration = generation
		p.pendingSince = now
	}
	p.isAway = p.isAway && !member.Synced
	s.clearPending(id, p, local)
	s.mu.Unlock()
	s.wake.Send()
}

// clearPending clears a peer's pending set if local, this node's seen set, contains all of it. That
// is equivalent to a pull with nothing to transfer, and is recorded as one. The caller holds s.mu.
func (s *Syncer) clearPending(id string, p *peer, local *seen.Set) {
	if p.pending == nil || p.pending.Missing(local) > 0 {
		return
	}
	s.cfg.Replica.SyncHistory.RecordPull(id, p.pendingGeneration, p.pending)
	p.pending = nil
	p.isUpToDate = p.isUpToDate || !p.isAway
	if p.retry.isPending {
		p.retry = retry{}
	}
}

// pause returns how long to wait before the next check. It is short while a pull or a phase change
// can become due without an exchange that would wake the Syncer.
func (s *Syncer) pause() time.Duration {
	// A learner that was promoted after updatePhase is still in phase Current, but no longer synced.
	view := s.cfg.Members.View()
	isSettled := view.InForce(view.Self) && view.Synced || view.IsSyncedReplica
	if !isSettled || s.cfg.Replica.SyncState.Phase() != replica.Current {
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

// AcceptLoss accepts the loss of data that only absent members have. This node then becomes synced
// once it has pulled from every live, synced member, however few there are. It is meant for an
// operator who knows that the other members are permanently gone. It does nothing on a synced node.
func (s *Syncer) AcceptLoss() {
	s.isLossAccepted.Store(!s.Synced())
	s.wake.Send()
}

// Synced reports whether this node is synced, according to Members. A synced node stays synced,
// except briefly when it becomes a member, or if its data turns out to be an old copy.
func (s *Syncer) Synced() bool { return s.cfg.Replica.CheckSynced() == nil }

// Progress returns the progress of the current pull, and the number of members that this node is
// waiting for.
func (s *Syncer) Progress() (p replica.SyncProgress) {
	if pulling := s.cfg.Replica.SyncState.Pulling.Load(); pulling != nil {
		p = *pulling
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cfg.Replica.SyncState.Phase() == replica.CatchingUp && !s.isLossAccepted.Load() {
		view := s.cfg.Members.View()
		p.Awaited = quorum.Awaited(view, false, s.pulledIn(view))
	}
	return p
}

// pulledIn returns a function that reports whether a completed pull from a peer counts in view. A pull from a
// learner stops counting when that learner is promoted, because its data may have lacked writes that a member must
// have. The caller holds s.mu while it uses the function.
func (s *Syncer) pulledIn(view *quorum.View) func(id string) bool {
	return func(id string) bool {
		p := s.byID[id]
		return p != nil && p.isPulled && (p.wasMember || !view.InForce(id))
	}
}

// Stats returns the current counts.
func (s *Syncer) Stats() SyncStats {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stats
}

// run pulls from peers and updates the phase until ctx is done. It must be called only once.
func (s *Syncer) run(ctx context.Context) {
	for {
		s.updatePhase()
		for id := s.nextSource(); id != "" && ctx.Err() == nil; id = s.nextSource() {
			s.pullFrom(ctx, id)
			s.updatePhase()
		}
		if s.wake.Await(ctx, s.pause()) != nil {
			return
		}
	}
}

// updatePhase advances this node to the phase that it is ready for (see replica.Phase), and
// announces through Members whether it is synced.
func (s *Syncer) updatePhase() {
	view := s.cfg.Members.View() // read once, so that all decisions refer to the same roster
	state := s.cfg.Replica.SyncState
	hasEntered := state.Enter(view)
	s.mu.Lock()
	if view.IsOnlyMember() && len(view.Rosters) == 1 {
		// No write succeeds without this node, so it cannot be absent. That ends when a promotion begins,
		// because the new member may learn of the next roster first.
		s.lastHeard = time.Now()
	}
	if hasEntered {
		// Earlier pulls no longer count. The peers may not have known of the change when they
		// served those pulls, so a majority without this node may have acknowledged writes since.
		for _, p := range s.byID {
			p.isPulled = false
		}
	}
	hasData := quorum.CaughtUp(view, state.Phase() == replica.Comparing, s.isLossAccepted.Load(), s.pulledIn(view))
	s.mu.Unlock()
	// A learner that has outlived all members has nobody to check its data against.
	isLastCopy := s.isLossAccepted.Load() && !view.Counts(view.Self)
	if hasData && (isLastCopy || s.monitor.RollbackChecked()) {
		err := state.Sync(view)
		if err != nil && s.syncError == nil {
			s.cfg.Logger.Error("cannot mark this node as synced", "error", err)
		}
		s.syncError = err
	}
	isUpToDate := func(id string) bool {
		p := s.byID[id]
		return p != nil && p.isUpToDate
	}
	s.mu.Lock()
	if quorum.IsUpToDate(view, isUpToDate) {
		state.CatchUp()
	}
	s.mu.Unlock()
	isSynced := state.Phase() <= replica.Behind
	switch {
	case isSynced && !view.Synced:
		s.cfg.Logger.Info("node has caught up")
	case !isSynced && view.Synced:
		s.cfg.Logger.Info("node has to catch up")
	}
	if isSynced != view.Synced || hasEntered {
		s.isLossAccepted.Store(s.isLossAccepted.Load() && !isSynced)
		s.cfg.Members.SetSynced(isSynced)
	}
}

// nextSource returns the id of a peer to pull from now, or an empty string if no pull is due. Pulls
// of missing writes take precedence over pulls of lost records.
func (s *Syncer) nextSource() string {
	if errors.Is(s.cfg.Store.Writable(), kv.ErrReadOnly) {
		return "" // nothing can be stored until a restart, whereas a full disk may recover
	}
	view := s.cfg.Members.View()
	local := s.cfg.Replica.Seen()
	now := time.Now()
	if len(view.Rosters) > 0 {
		s.cfg.Replica.SyncHistory.Retain(func(id string) bool {
			_, known := view.Member(id)
			return known
		})
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	phase := s.cfg.Replica.SyncState.Phase()
	s.updateDamage()
	grace := s.Grace
	if phase == replica.Current && s.cfg.Transfers.IsReceiving() {
		grace += kv.DefaultTimeout // the missing write may be the message that is arriving
	}
	// A slow replica would hold up the pulls from members, so it comes last. A node that is not synced
	// leaves the replicas alone while it has a member to pull from.
	replicaSource := ""
	isServing := func(m quorum.Member) bool { return m.Live && m.Synced }
	usesReplicas := view.Synced || !slices.ContainsFunc(view.Others, isServing)
	repairSource := ""                            // a peer that may replace lost records
	start := rand.IntN(max(1, len(view.Members))) // so that not all nodes pull from the same peer
	for i := range view.Members {
		m := view.Members[(start+i)%len(view.Members)]
		if m.ID == view.Self {
			continue
		}
		p := s.peer(m.ID)
		p.isAway = p.isAway || !m.Live
		// A peer that is not synced serves no pulls. A pull before the first exchange could hide
		// that this node's data is an old copy.
		if !m.Live || !m.Synced || !p.isCompared() {
			continue
		}
		s.clearPending(m.ID, p, local)
		if phase == replica.Behind && !p.isUpToDate && p.pending == nil && view.Counts(m.ID) {
			// The peer was not synced at the last exchange, so its seen set was ignored. Request it
			// again.
			p.isUrgent = true
			s.monitor.wake.Send()
		}
		isOverdue := p.pending != nil && now.Sub(p.pendingSince) >= grace
		// A node that is catching up pulls from each member even if no write appears to be missing,
		// because the last exchange may be outdated.
		needsFirstPull := phase == replica.CatchingUp && !s.pulledIn(view)(m.ID) && view.Counts(m.ID)
		switch isDue := (isOverdue || needsFirstPull) && !now.Before(p.retry.nextAt); {
		case isDue && !m.Replica:
			return m.ID
		case isDue && usesReplicas:
			replicaSource = m.ID
		}
		if view.Synced && s.mayReplaceLost(p) {
			repairSource = m.ID
		}
	}
	return cmp.Or(replicaSource, repairSource)
}

// pullFrom pulls from one peer and records the result.
func (s *Syncer) pullFrom(ctx context.Context, id string) {
	// If the peer starts a new generation during the pull, RecordPull ignores the result.
	generation := s.cfg.Replica.SyncHistory.GenerationOf(id)
	wasMember := s.cfg.Members.View().InForce(id)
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
		s.cfg.Replica.SyncHistory.RecordPull(id, generation, set)
		p.isPulled = true
		p.wasMember = wasMember
		p.retry = retry{}
		// The pull is more recent than the pending set. If the peer has lost part of that set,
		// keeping it would cause an endless series of pulls.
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
		return // no backoff: a pull of only the missing writes may still succeed
	}
	p.retry.delay(minBackoff, maxBackoff)
	if errors.Is(err, errNoSpace) {
		// Each attempt transfers all values that do not fit, so back off in proportion to its
		// duration.
		next := time.Now().Add(yieldFactor * time.Since(began))
		if next.After(p.retry.nextAt) {
			p.retry.nextAt = next
		}
	}
	p.retry.isPending = p.pending != nil
	s.cfg.Logger.Warn("pull failed", "node", id, "error", err, "again_in", time.Until(p.retry.nextAt))
}
