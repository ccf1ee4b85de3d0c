package membership

import (
	"context"
	"errors"
	"fmt"

	"github.com/protocol7/snakes/membership/roster"
)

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
	m.leaveLock.Lock()
	defer m.leaveLock.Unlock()
	m.leaving.Store(true) // defers the fatal error until another member knows
	if err := m.agreeToLeave(ctx); err != nil {
		m.leaving.Store(false)
		m.update(func() {})
		return err
	}
	if err := m.announceLeave(ctx); err != nil {
		return err
	}
	m.leaving.Store(false)
	m.reportFatal(m.removalError(m.ledger.Roster()))
	return nil
}

// announceLeave retries until another node knows that this node was removed, or ctx is done.
func (m *Membership) announceLeave(ctx context.Context) error {
	// A rejection with ErrRemoved also counts, and sets isRemovalKnown. It may be the only
	// confirmation, because a node that knows of the removal rejects all requests from this node.
	for !m.isRemovalKnown.Load() && m.pushUpdate(ctx) == 0 {
		if !pause(ctx, m.cfg.ProbeInterval/4) {
			return fmt.Errorf("left the cluster, but no other member has confirmed it yet: %w", ctx.Err())
		}
	}
	m.isRemovalKnown.Store(true)
	return nil
}

// agreeToLeave proposes this node's removal, and returns nil once it is in force.
func (m *Membership) agreeToLeave(ctx context.Context) error {
	switch r := m.ledger.Roster(); {
	case r.HasRemoved(m.cfg.ID):
		return nil
	case !r.Has(m.cfg.ID) && !r.IsZero() && m.cfg.Replica:
		return m.leaveAsReplica(ctx)
	case !r.Has(m.cfg.ID):
		return ErrNotMember
	case len(r.Members()) == 1:
		return ErrLastMember
	}
	change := roster.Change{Remove: m.cfg.ID}
	var tooFewErr error
	err := m.changeRoster(ctx, func(r roster.Roster) (roster.Change, bool) {
		// Check every roster. If two nodes leave concurrently, the second must count without the
		// first.
		tooFewErr = m.checkMajorityWithout(r)
		return change, r.Has(m.cfg.ID) && tooFewErr == nil
	})
	switch r := m.ledger.Roster(); {
	case r.HasRemoved(m.cfg.ID):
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
	return m.checkMajorityWithout(m.ledger.Roster())
}

// checkMajorityWithout returns ErrTooFewStay if r without this node would have members, but no live
// majority.
func (m *Membership) checkMajorityWithout(r roster.Roster) error {
	s := m.Snapshot()
	stay := 0
	live := 0
	for _, id := range r.Members() {
		if id == m.cfg.ID {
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
