package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// changeTimeout limits the search for a majority for one change of the roster.
const changeTimeout = 5 * time.Second

// canSpareTimeout is how long Forget waits for Config.CanSpare. The other members report within a
// second or two whether they can spare a member, and the command line gives up after five.
const canSpareTimeout = 4 * time.Second

// Forget removes a member or learner for good. nameOrID is its name or node id. It must not be
// alive. Removing a member makes N one less.
//
// Before that, Forget waits until the other members can spare the member, see Config.CanSpare, for
// canSpareTimeout at most. Then it waits until a majority has accepted the change, for
// changeTimeout at most.
//
// With force, Forget does not wait for CanSpare and continues without a majority. That is for
// operators who know that the others are gone for ever: if they are not, they still count quorums
// in the old roster. A learner that removes the last member takes its place.
//
// Errors: ErrUnknownMember, ErrMemberAlive, *AmbiguousError, ErrNotSpared, ErrLastMember, and
// ErrNoMajority, which comes with ErrMinority if the change was not even tried.
func (m *Membership) Forget(ctx context.Context, nameOrID string, force bool) error {
	target, err := m.findMember(nameOrID)
	if err != nil {
		return err
	}
	if !m.isGone(target.ID) {
		return fmt.Errorf("%w: %s is %s", ErrMemberAlive, target.Name, target.State)
	}
	// Otherwise changeRoster returns the reason.
	if target.Counted && !force && m.checkCanChange() == nil {
		if err := m.awaitCanSpare(ctx); err != nil {
			return err
		}
	}
	change := roster.Change{Remove: target.ID}
	err = m.changeRoster(ctx, func(r roster.Roster) (roster.Change, bool) { return change, !r.HasRemoved(target.ID) })
	if errors.Is(err, ErrNoMajority) && force && m.Snapshot().Joined() {
		if reached, _ := m.probeIndirectly(ctx, target.ID, len(m.Snapshot().Members)); reached {
			return fmt.Errorf("%w: another member can still reach %s", ErrMemberAlive, target.Name)
		}
		err = m.forceOut(ctx, target)
	}
	if errors.Is(err, roster.ErrBadChange) && m.ledger.Roster().HasRemoved(target.ID) {
		return nil // another node did it
	}
	return err
}

// forceOut removes a member without the agreement of the others.
func (m *Membership) forceOut(ctx context.Context, target Member) error {
	change := roster.Change{Remove: target.ID}
	if r := m.ledger.Roster(); slices.Equal(r.Members(), []string{target.ID}) {
		// Learners are all that is left. Without a member, none of them would ever be promoted.
		if !m.isSynced() {
			return ErrLastMember
		}
		change.Add = m.cfg.ID
	}
	if err := m.ledger.Force(change); err != nil {
		return err
	}
	m.logger.Warn("member forgotten without a majority", "node", target.Name, "id", target.ID, "members", len(m.ledger.Roster().Members()))
	m.pushUpdate(ctx)
	return nil
}

// awaitCanSpare returns nil once the other members can spare a member that is gone.
func (m *Membership) awaitCanSpare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, canSpareTimeout)
	defer cancel()
	if err := m.cfg.CanSpare(ctx); err != nil {
		return fmt.Errorf("%w: %w", ErrNotSpared, err)
	}
	return nil
}

// findMember returns the only member or learner with a name or id.
func (m *Membership) findMember(nameOrID string) (Member, error) {
	var found []Member
	for _, member := range m.Snapshot().Members {
		if member.ID == nameOrID {
			return member, nil
		}
		if member.Name == nameOrID && member.Enrolled {
			found = append(found, member)
		}
	}
	switch len(found) {
	case 0:
		return Member{}, fmt.Errorf("%w: %s", ErrUnknownMember, nameOrID)
	case 1:
		return found[0], nil
	}
	ambiguous := &AmbiguousError{Name: nameOrID}
	for _, member := range found {
		ambiguous.IDs = append(ambiguous.IDs, member.ID)
	}
	return Member{}, ambiguous
}

// checkCanChange returns an error if this node cannot propose a change of the roster now.
func (m *Membership) checkCanChange() error {
	s := m.Snapshot()
	if !s.Joined() {
		return fmt.Errorf("%w: %w: this node is still joining", ErrNoMajority, ErrMinority)
	}
	if alive := s.Alive(); alive <= s.Known()/2 {
		return fmt.Errorf("%w: %w: %d of %d", ErrNoMajority, ErrMinority, alive, s.Known())
	}
	if !m.isSynced() {
		return fmt.Errorf("%w: %w: this node", ErrNoMajority, ErrNotSynced)
	}
	return nil
}

// changeRoster proposes the change that want returns, until it is in force, and informs the others.
func (m *Membership) changeRoster(ctx context.Context, want func(roster.Roster) (roster.Change, bool)) error {
	if err := m.checkCanChange(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	before := m.ledger.Roster()
	err := m.ledger.Change(ctx, m.prepareProposal, want)
	if now := m.ledger.Roster(); !now.Equal(before) {
		m.logger.Info("roster changed", "members", len(now.Members()), "removed", len(now.Removed))
		m.pushUpdate(ctx)
	}
	if errors.Is(err, roster.ErrNoMajority) {
		return fmt.Errorf("%w: %w", ErrNoMajority, err)
	}
	return err
}

// prepareProposal is the roster.Send of this node. It encodes the message only once.
func (m *Membership) prepareProposal(ask roster.Message) func(context.Context, string) (roster.Reply, error) {
	encoded, invalid := json.Marshal(message{Agree: &ask})
	return func(ctx context.Context, id string) (roster.Reply, error) {
		address, known := m.Address(id)
		if !known {
			return roster.Reply{}, errors.New("address is unknown")
		}
		if invalid != nil {
			return roster.Reply{}, invalid
		}
		a, err := m.callEncoded(ctx, id, address, encoded)
		if err != nil {
			return roster.Reply{}, err
		}
		if a.Agree == nil {
			return roster.Reply{}, errors.New("empty response")
		}
		return *a.Agree, nil
	}
}

// pushUpdate sends what this node knows to all nodes that answer, including learners, and waits for
// them. Gossip would do so too, but later. It returns how many other members know the roster now.
func (m *Membership) pushUpdate(ctx context.Context) (informed int32) {
	n := m.rosterUpdate()
	encoded, err := json.Marshal(message{Update: &n, Stamp: m.Stamp()})
	if err != nil {
		m.logger.Error("cannot encode roster update", "error", err)
		return 0
	}
	var count atomic.Int32
	forAll(m.Snapshot().Members, func(member Member) {
		// Once this node was removed, also try nodes that are not live: one that knows refuses all
		// requests of this node, and so seems not to answer.
		if member.ID == m.cfg.ID || !member.Live && !n.Knowledge.Roster.HasRemoved(m.cfg.ID) {
			return
		}
		a, err := m.callEncoded(ctx, member.ID, member.Address, encoded)
		if err != nil || a.Update == nil && !a.Same {
			return
		}
		if a.Update != nil {
			m.mergeUpdateOrLog(*a.Update)
		}
		if member.Counted && (a.Same || a.Update.Knowledge.Roster.Contains(n.Knowledge.Roster)) {
			count.Add(1)
		}
	})
	return count.Load()
}

// pendingWork says since when there has been something to change in a roster without success. since
// is zero if there is nothing.
type pendingWork struct {
	since  time.Time
	roster roster.Roster
}

// maintainRoster promotes learners, removes ghosts and completes interrupted changes. One member
// does so for all: the live one with the lowest id. If that one does not succeed, the next one
// tries. Two that do so at once still agree, only more slowly.
func (m *Membership) maintainRoster(ctx context.Context, work *pendingWork) {
	want := func(r roster.Roster) (roster.Change, bool) { return m.nextChange(ctx, r) }
	rank, isMember := m.maintenanceRank()
	if !isMember {
		return
	}
	r := m.ledger.Roster()
	if !r.Equal(work.roster) {
		// Another member makes progress. When many nodes join, there is work for minutes, and each
		// member that joins in meanwhile competes with those before it.
		*work = pendingWork{roster: r}
	}
	tooEarly := func() bool { return time.Since(work.since) < time.Duration(rank)*5*m.cfg.ProbeInterval }
	if !work.since.IsZero() && tooEarly() {
		return // because want pings nodes, and in a large cluster all members would ping the same one
	}
	if _, found := want(r); !found && !m.ledger.Pending() {
		work.since = time.Time{}
		return
	}
	if work.since.IsZero() {
		work.since = time.Now()
	}
	if tooEarly() {
		return
	}
	if err := m.changeRoster(ctx, want); err != nil && ctx.Err() == nil {
		m.logger.Debug("cannot change the roster", "error", err)
	}
}

// maintenanceRank returns how many members come before this one in maintaining the roster, and
// whether this node takes part.
func (m *Membership) maintenanceRank() (rank int, isMember bool) {
	m.mu.Lock()
	young := !m.bootstrappedAt.IsZero() && m.cfg.hasSeeds() && time.Since(m.bootstrappedAt) < m.cfg.SettleFor
	m.mu.Unlock()
	if young {
		return 0, false // it may still join another cluster instead
	}
	for _, member := range m.Snapshot().Members {
		if member.ID == m.cfg.ID {
			return rank, member.Counted
		}
		if member.Counted && member.Live {
			rank++
		}
	}
	return rank, false
}
