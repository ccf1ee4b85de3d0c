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

// changeTimeout limits how long this node tries to get a majority for one roster change.
const changeTimeout = 5 * time.Second

// canSpareTimeout is how long Forget waits for Config.CanSpare. The other members report their
// progress within a second or two, and the CLI times out after five.
const canSpareTimeout = 4 * time.Second

// Forget permanently removes the member or learner with the given name or node id. The node must be
// gone, or be a replica that does not respond. Removing a member reduces N by one.
//
// Forget first waits up to canSpareTimeout until the removal cannot lose an acknowledged write; see
// Config.CanSpare. It then waits up to changeTimeout for a majority to accept the change.
//
// With force, Forget continues if the first wait fails, and applies the change locally if there is no
// majority. In both cases it calls Config.BeforeLoss.
// This is safe only if the missing members are permanently lost, because they would otherwise keep
// forming quorums in the old roster. A learner that removes the last member takes its place.
//
// The error is ErrUnknownMember, ErrMemberAlive, *AmbiguousError, ErrNotSpared, ErrLastMember,
// ErrNotMember or ErrNoMajority. The last also wraps ErrMinority if the change was not proposed.
func (m *Membership) Forget(ctx context.Context, nameOrID string, force bool) error {
	target, err := m.findMember(nameOrID)
	if err != nil {
		return err
	}
	if !m.isGone(target.ID) && (target.Live || !target.Replica) {
		return fmt.Errorf("%w: %s is %s", ErrMemberAlive, target.Name, target.State)
	}
	s := m.Snapshot()
	if self, _ := s.Member(m.cfg.ID); self.Replica && s.Alive() > s.Known()/2 {
		return ErrNotMember
	}
	// If no change is possible, skip the wait, so that changeRoster returns the reason.
	if target.Counted && m.checkCanChange() == nil {
		err := m.awaitCanSpare(ctx)
		if err != nil && force {
			err = m.cfg.BeforeLoss()
		}
		if err != nil {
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
		return nil // another node removed it concurrently
	}
	return err
}

// forceOut removes a member without the agreement of the others.
func (m *Membership) forceOut(ctx context.Context, target Member) error {
	change := roster.Change{Remove: target.ID}
	if r := m.ledger.Roster(); slices.Equal(r.Members(), []string{target.ID}) {
		// Only learners would remain, and no member could promote them.
		if !m.isSynced() {
			return ErrLastMember
		}
		change.Add = m.cfg.ID
	}
	if target.Counted {
		if err := m.cfg.BeforeLoss(); err != nil {
			return err
		}
	}
	if err := m.ledger.Force(change); err != nil {
		return err
	}
	m.logger.Warn("member forgotten without a majority",
		"node", target.Name, "id", target.ID, "members", len(m.ledger.Roster().Members()))
	m.pushUpdate(ctx)
	return nil
}

// awaitCanSpare calls Config.CanSpare with a timeout, and wraps its error in ErrNotSpared.
func (m *Membership) awaitCanSpare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, canSpareTimeout)
	defer cancel()
	if err := m.cfg.CanSpare(ctx); err != nil {
		return fmt.Errorf("%w: %w", ErrNotSpared, err)
	}
	return nil
}

// findMember returns the node with the given id, or the only enrolled node with the given name. A node
// that is down takes precedence over its replacement.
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
	isUp := func(member Member) bool { return member.State != Failed && member.State != Stopped }
	if down := slices.DeleteFunc(slices.Clone(found), isUp); len(down) == 1 {
		return down[0], nil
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

// changeRoster proposes the changes that want returns until it returns false, and then sends the
// new roster to the other nodes. See roster.Ledger.Change.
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

// prepareProposal implements roster.Send. It encodes the message once for all recipients.
func (m *Membership) prepareProposal(request roster.Message) func(context.Context, string) (roster.Reply, error) {
	encoded, encodeErr := json.Marshal(message{Agree: &request})
	return func(ctx context.Context, id string) (roster.Reply, error) {
		address, known := m.Address(id)
		if !known {
			return roster.Reply{}, errors.New("address is unknown")
		}
		if encodeErr != nil {
			return roster.Reply{}, encodeErr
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

// pushUpdate exchanges the roster with all live nodes, including learners, which is faster than
// waiting for gossip. It returns the number of other members that are known to have the roster
// afterwards.
func (m *Membership) pushUpdate(ctx context.Context) (informed int32) {
	n := m.rosterUpdate()
	encoded, err := json.Marshal(message{Update: &n, Stamp: m.Stamp()})
	if err != nil {
		m.logger.Error("cannot encode roster update", "error", err)
		return 0
	}
	var count atomic.Int32
	forAll(m.Snapshot().Members, func(member Member) {
		// A removed node also tries the nodes that are not live. A node that knows of the removal
		// rejects all its requests, and so appears unresponsive.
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

// pendingWork records since when a roster has needed a change that no member has made. since is
// zero if no change is needed.
type pendingWork struct {
	since  time.Time
	roster roster.Roster
}

// maintainRoster promotes learners, removes ghosts and completes interrupted changes. The live
// member with the lowest id acts immediately, and each following member waits five more probe
// intervals for progress. If two members act concurrently, Paxos keeps the result safe.
func (m *Membership) maintainRoster(ctx context.Context, work *pendingWork) {
	var last roster.Change
	want := func(r roster.Roster) (_ roster.Change, found bool) {
		last, found = m.nextChange(ctx, r)
		return last, found
	}
	rank, isMember := m.maintenanceRank()
	if !isMember {
		return
	}
	r := m.ledger.Roster()
	if !r.Equal(work.roster) {
		// The roster has changed, so restart the wait. A mass join takes minutes, and all members
		// would otherwise end up competing with the one that is making progress.
		*work = pendingWork{roster: r}
	}
	tooEarly := func() bool { return time.Since(work.since) < time.Duration(rank)*5*m.cfg.ProbeInterval }
	if !work.since.IsZero() && tooEarly() {
		return // want pings nodes, and all members would ping the same one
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
		if member, _ := m.Snapshot().Member(last.Remove); member.Replica && m.ledger.Roster().Equal(r) {
			m.resetAbsence(member.ID) // the other members can reach it, so do not retry continuously
		}
	}
}

// maintenanceRank returns the number of live members with a lower id, and reports whether this node
// may maintain the roster.
func (m *Membership) maintenanceRank() (rank int, isMember bool) {
	m.mu.Lock()
	isNewCluster := !m.bootstrappedAt.IsZero() && m.cfg.hasSeeds() && time.Since(m.bootstrappedAt) < m.cfg.SettleFor
	m.mu.Unlock()
	if isNewCluster || m.Snapshot().Exclusion != nil {
		return 0, false // it may still abandon its cluster for another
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
