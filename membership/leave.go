package membership

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/protocol7/snakes/membership/roster"
)

// leaver removes this node from its cluster.
type leaver struct {
	*env
	view      leaverView
	messenger *messenger
	proposer  *proposer

	leaveLock chanLock // held by Leave
	// claimsTurn is set while this node has or requests the turn to leave; see AwaitTurnToLeave.
	claimsTurn atomic.Bool
	// isRemovalKnown is set once another node knows that this node was removed.
	isRemovalKnown atomic.Bool
}

// leaverView is the part of a Membership that leaver uses.
type leaverView interface {
	Rejected(err error)
	Snapshot() *Snapshot
	ownInfo() info
	refresh()
	updateSelf(change func(*info))
}

// Leave permanently removes this node from the cluster, which reduces N by one. A majority of the
// members, counting this node, must accept the change. Leave returns once another node has saved
// the new roster. Fatal then delivers ErrRemoved, and the process must exit. Concurrent calls are
// serialized.
//
// A replica does not count toward N, and asks the members to remove it. It is no longer live from
// then on, even after an error.
//
// Data that only this node has is lost, so the caller must first hand it over to the others.
//
// Errors:
//   - ErrLastMember: there is no other member.
//   - ErrTooFewStay: no majority of the remaining members is live.
//   - ErrNotMember: this node is still joining, or is a learner other than a replica.
//   - ErrNoMajority, with ErrMinority if the change was not proposed. A proposed change may still
//     take effect later.
//   - An error that wraps ctx.Err(): the change is in force, but no other member has confirmed it.
//     The caller should retry, because the others may be too few to learn the outcome without this
//     node.
func (m *Membership) Leave(ctx context.Context) error {
	return m.leaver.leave(ctx)
}

func (l *leaver) leave(ctx context.Context) error {
	l.leaveLock.Lock()
	defer l.leaveLock.Unlock()
	l.exit.leaving.Store(true) // defers the fatal error until another member knows
	if err := l.agreeToLeave(ctx); err != nil {
		l.exit.leaving.Store(false)
		l.view.refresh()
		return err
	}
	if err := l.announceLeave(ctx); err != nil {
		return err
	}
	l.exit.leaving.Store(false)
	l.exit.reportFatal(l.removalError(l.ledger.Roster()))
	return nil
}

// announceLeave retries until another node knows that this node was removed, or ctx is done.
func (l *leaver) announceLeave(ctx context.Context) error {
	// A rejection with ErrRemoved also counts, and sets isRemovalKnown. It may be the only
	// confirmation, because a node that knows of the removal rejects all requests from this node.
	for !l.isRemovalKnown.Load() && l.proposer.pushUpdate(ctx) == 0 {
		if !pause(ctx, l.cfg.ProbeInterval/4) {
			return fmt.Errorf("left the cluster, but no other member has confirmed it yet: %w", ctx.Err())
		}
	}
	l.isRemovalKnown.Store(true)
	return nil
}

// agreeToLeave proposes this node's removal, and returns nil once it is in force.
func (l *leaver) agreeToLeave(ctx context.Context) error {
	switch r := l.ledger.Roster(); {
	case r.HasRemoved(l.cfg.ID):
		return nil
	case !r.Has(l.cfg.ID) && !r.IsZero() && l.cfg.Replica:
		return l.leaveAsReplica(ctx)
	case !r.Has(l.cfg.ID):
		return ErrNotMember
	case len(r.Members()) == 1:
		return ErrLastMember
	}
	change := roster.Change{Remove: l.cfg.ID}
	var tooFewErr error
	err := l.proposer.changeRoster(ctx, func(r roster.Roster) (roster.Change, bool) {
		// Check every roster. If two nodes leave concurrently, the second must count without the
		// first.
		tooFewErr = l.checkMajorityWithout(r)
		return change, r.Has(l.cfg.ID) && tooFewErr == nil
	})
	switch r := l.ledger.Roster(); {
	case r.HasRemoved(l.cfg.ID):
		return nil
	case errors.Is(err, roster.ErrBadChange) && len(r.Members()) == 1:
		return ErrLastMember // the others left meanwhile
	case err == nil:
		return tooFewErr
	}
	return err
}

// MayLeave returns ErrTooFewStay if Leave would currently do so, so that a caller can check before
// it prepares to leave. It returns nil while a roster change is in progress, because that may be
// this node's removal, which can no longer be cancelled.
func (m *Membership) MayLeave() error {
	if m.ledger.Pending() {
		return nil
	}
	return m.leaver.checkMajorityWithout(m.ledger.Roster())
}

// checkMajorityWithout returns ErrTooFewStay if r without this node would have members, but no live
// majority.
func (l *leaver) checkMajorityWithout(r roster.Roster) error {
	s := l.view.Snapshot()
	stay := 0
	live := 0
	for _, id := range r.Members() {
		if id == l.cfg.ID {
			continue
		}
		stay++
		if member, _ := s.Member(id); member.Live {
			live++
		}
	}
	if stay > 0 && live <= stay/2 {
		return fmt.Errorf("%w: %d of %d", ErrTooFewStay, live, stay)
	}
	return nil
}

// announceLeaveAtStop makes a last attempt to inform another member that this node was removed.
// This matters if the node is stopped during Leave, or has just completed an interrupted removal.
// In a cluster of two, the remaining member cannot learn the outcome by itself, and would wait for
// a majority forever.
func (l *leaver) announceLeaveAtStop() {
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
	defer cancel()
	if err := l.announceLeave(ctx); err != nil {
		l.logger.Error("exiting before the other members learned that this node left; "+
			"if they still list it, remove it with snakes forget --force", "error", err)
	}
}

// leaveAsReplica implements Leave for a replica, which cannot propose a change. It announces its
// shutdown, and repeats its request to the members until one of them reports the removal.
func (l *leaver) leaveAsReplica(ctx context.Context) error {
	l.view.updateSelf(func(self *info) { self.Stopped = true })
	for !l.isRemovalKnown.Load() && !l.ledger.Roster().HasRemoved(l.cfg.ID) {
		self := l.view.ownInfo()
		forAll(l.view.Snapshot().Members, func(member Member) {
			if member.Counted && member.Address != "" {
				_, err := l.messenger.call(ctx, member.ID, member.Address, message{Self: &self, Leave: true})
				l.view.Rejected(err)
			}
		})
		if !pause(ctx, l.cfg.ProbeInterval/4) {
			return fmt.Errorf("%w: %w", ErrNoMajority, ctx.Err())
		}
	}
	l.isRemovalKnown.Store(true)
	// The members have agreed. Record that, so that the next start knows it without asking them.
	if err := l.ledger.Force(roster.Change{Remove: l.cfg.ID}); !errors.Is(err, roster.ErrBadChange) {
		return err
	}
	return nil // the roster already has the removal
}
