package engine

import (
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

// A distant node may never win a round against a busy member. This file keeps its lane from waiting for that.

// minDistance is the round trip from which a proposer loses its place in the queue for a lease.
const minDistance = 25 * time.Millisecond

// isDistant reports whether this node is that far from a majority or, if it is a replica, from all members.
func (l *lane) isDistant() bool {
	view := l.cfg.Replica.Members.View()
	if view.InForce(view.Self) {
		return l.cfg.Distance(view.Self) >= minDistance
	}
	isNear := func(m replication.Member) bool { return m.Live && !m.Replica && l.cfg.Distance(m.ID) < minDistance }
	return !slices.ContainsFunc(view.Others, isNear)
}

// getHead returns the current committed head. A distant node requests it from the owner, because a quorum read that
// meets a commit needs a round of its own. So does an attempt that has been overtaken, or whose read is slow.
func (a *attempt) getHead() (record, receipt, error) {
	l := a.lane
	prefersOwner := a.round != nil || l.isDistant()
	isSlow := prefersOwner || l.forwarding.lastRound >= minDistance
	if !isSlow {
		return l.cfg.Coordinator.Get(a.ctx, l.headKey, replication.LevelQuorum)
	}
	if !prefersOwner || !l.hasActiveOwner() {
		ctx, cancel := context.WithCancel(a.ctx)
		defer cancel()
		go l.cancelOnceOwned(ctx, cancel) // ends with ctx
		current, result, err := l.cfg.Coordinator.Get(ctx, l.headKey, replication.LevelQuorum)
		if err == nil || ctx.Err() == nil {
			return current, result, err
		}
	}
	if l.hasActiveOwner() {
		b, cancel := l.sendBatch(planOperation(opGetHead), l.forwarding.peeked.Ownership)
		defer cancel()
		if l.awaitOwner(b) && b.response.hasRun && len(b.response.outcomes[0].results) == 1 {
			encoded := fields.NewReader(b.response.outcomes[0].results[0].encoded)
			return readRecord(encoded, l.headKey), b.response.receipt, nil
		}
	}
	return l.cfg.Coordinator.Get(a.ctx, l.headKey, replication.LevelQuorum)
}

// cancelOnceOwned cancels a slow step once another node is the active owner.
func (l *lane) cancelOnceOwned(ctx context.Context, cancel func()) {
	for pause := competitionTime; sleep.For(ctx, pause) == nil; pause = minRivalTime {
		if l.store.isOwnedElsewhere(l.store.LocalHead(l.number, nil)) {
			cancel()
		}
	}
}

// hasActiveOwner reports whether the local head shows that another node is serving clients.
func (l *lane) hasActiveOwner() bool { return l.store.isOwnedElsewhere(l.peekHead()) }

// isOwnedElsewhere is hasActiveOwner for any head, which may be nil.
func (s *storage) isOwnedElsewhere(h *head.Head) bool {
	view := s.cfg.Replica.Members.View()
	return h != nil && isActive(&h.Ownership, store.FirstStamp(h, s.cfg.Replica)) &&
		h.Ownership.Owner != view.Self && canOwn(view, h.Ownership.Owner) &&
		!s.cfg.Coordinator.Pace(h.Ownership.Owner).IsSilent
}

// checkRetry implements replication.Series.CheckRetry. It ends an attempt that keeps losing against the owner, while
// its requests still have the time to be forwarded.
func (l *lane) checkRetry(elapsed time.Duration) error {
	// The distance misses a link that has become slower, so any node stops unless a client needs a local round.
	isLocal := func(r *request) bool { return !r.isPortable() && !r.transactions[0].isInternal }
	patience := competitionTime
	if !l.isDistant() && (l.forwarding.avoidedTerm != 0 || slices.ContainsFunc(l.queue, isLocal)) {
		patience = maxPatience
	}
	if elapsed < patience || l.ownReservation != (head.Reservation{}) || !l.hasActiveOwner() {
		return nil
	}
	l.forwarding.hasYielded = true
	return errYielded
}
