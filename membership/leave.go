package membership

import (
	"context"
	"errors"
	"fmt"

	"github.com/protocol7/snakes/membership/roster"
)

// Leave removes this node from the cluster for good, by agreement of a majority of the members,
// including itself. N becomes one less. Leave returns once another node knows that durably. Then
// Fatal delivers ErrRemoved, and this process must end. The cluster loses data that only this node
// has, so the others must have everything before. Concurrent calls wait for each other.
//
// Errors:
//   - ErrLastMember: there is no other member.
//   - ErrTooFewStay: no majority of the remaining members is live.
//   - ErrNotMember: this node is a learner or still joining.
//   - ErrNoMajority, with ErrMinority if the change was not even tried. The change may still come
//     into force later.
//   - An error that wraps that of ctx: the change is in force, but no other member answered before
//     ctx ended. The caller should call Leave again, because without this node the others may be
//     too few to find out.
func (m *Membership) Leave(ctx context.Context) error {
	m.leaveLock.Lock()
	defer m.leaveLock.Unlock()
	m.leaving.Store(true) // prevents Fatal from ending this process before it has informed others
	if err := m.agreeToLeave(ctx); err != nil {
		m.leaving.Store(false)
		m.update(func() {})
		return err
	}
	if err := m.announceLeave(ctx); err != nil {
		return err
	}
	m.leaving.Store(false)
	m.endWith(ErrRemoved)
	return nil
}

// announceLeave returns nil once another node knows that this one was removed.
func (m *Membership) announceLeave(ctx context.Context) error {
	// A node that refuses requests of this one knows it, too. Such refusals may be all that this
	// node gets: a node that refuses requests seems not to answer, and is sent nothing more.
	for !m.isRemovalKnown.Load() && m.pushUpdate(ctx) == 0 {
		if !pause(ctx, m.cfg.ProbeInterval/4) {
			return fmt.Errorf("left the cluster, but no other member has confirmed it yet: %w", ctx.Err())
		}
	}
	m.isRemovalKnown.Store(true)
	return nil
}

// agreeToLeave returns nil once the members have removed this node.
func (m *Membership) agreeToLeave(ctx context.Context) error {
	switch r := m.ledger.Roster(); {
	case r.HasRemoved(m.cfg.ID):
		return nil
	case !r.Has(m.cfg.ID):
		return ErrNotMember
	case len(r.Members()) == 1:
		return ErrLastMember
	}
	change := roster.Change{Remove: m.cfg.ID}
	var few error
	err := m.changeRoster(ctx, func(r roster.Roster) (roster.Change, bool) {
		// If two nodes leave at once, the second one gets a roster without the first.
		few = m.checkMajorityWithout(r)
		return change, r.Has(m.cfg.ID) && few == nil
	})
	switch r := m.ledger.Roster(); {
	case r.HasRemoved(m.cfg.ID):
		return nil
	case errors.Is(err, roster.ErrBadChange) && len(r.Members()) == 1:
		return ErrLastMember // the others left meanwhile
	case err == nil:
		return few
	}
	return err
}

// MayLeave returns ErrTooFewStay if Leave would return it now. Callers that have to prepare for
// Leave call it first. While a change of the roster is in progress it returns nil: that change may
// be the removal of this node, which cannot be cancelled any more.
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
