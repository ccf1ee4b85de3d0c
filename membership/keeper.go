package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// rosterKeeper decides which other nodes to promote, replace or forget, and checks the proposals of
// other members.
type rosterKeeper struct {
	*env
	view      keeperView
	messenger *messenger
	proposer  *proposer

	absences     absences
	forgetSignal chan struct{} // wakes runForgetting
}

// keeperView is the part of a Membership that rosterKeeper uses.
type keeperView interface {
	Snapshot() *Snapshot
	awaitChange(ctx context.Context, signal chan struct{}) bool
	isGone(id string) bool
	isNewCluster() bool
	isSynced() bool
	peerOf(id string) (p peer, known bool)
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
func (k *rosterKeeper) maintainRoster(ctx context.Context, work *pendingWork) {
	var last roster.Change
	want := func(r roster.Roster) (_ roster.Change, found bool) {
		last, found = k.nextChange(ctx, r)
		return last, found
	}
	rank, isMember := k.maintenanceRank()
	if !isMember {
		return
	}
	r := k.ledger.Roster()
	if !r.Equal(work.roster) {
		// The roster has changed, so restart the wait. A mass join takes minutes, and all members
		// would otherwise end up competing with the one that is making progress.
		*work = pendingWork{roster: r}
	}
	tooEarly := func() bool { return time.Since(work.since) < time.Duration(rank)*5*k.cfg.ProbeInterval }
	if !work.since.IsZero() && tooEarly() {
		return // want pings nodes, and all members would ping the same one
	}
	if _, found := want(r); !found && !k.ledger.Pending() {
		work.since = time.Time{}
		return
	}
	if work.since.IsZero() {
		work.since = time.Now()
	}
	if tooEarly() {
		return
	}
	if err := k.proposer.changeRoster(ctx, want); err != nil && ctx.Err() == nil {
		k.logger.Debug("cannot change the roster", "error", err)
		if member, _ := k.view.Snapshot().Member(last.Remove); member.Replica && k.ledger.Roster().Equal(r) {
			k.resetAbsence(member.ID) // the other members can reach it, so do not retry continuously
		}
	}
}

// maintenanceRank returns the number of live members with a lower id, and reports whether this node
// may maintain the roster.
func (k *rosterKeeper) maintenanceRank() (rank int, isMember bool) {
	if k.view.isNewCluster() || k.view.Snapshot().Exclusion != nil {
		return 0, false // it may still abandon its cluster for another
	}
	for _, member := range k.view.Snapshot().Members {
		if member.ID == k.cfg.ID {
			return rank, member.Counted
		}
		if member.Counted && member.Live {
			rank++
		}
	}
	return rank, false
}

// checkRemoval returns an error if want removes a node that this node considers alive. This
// protects a member whose link to the proposer alone is broken.
func (k *rosterKeeper) checkRemoval(ctx context.Context, want roster.Change) error {
	if want.Remove == "" {
		return nil
	}
	s := k.view.Snapshot()
	member, known := s.Member(want.Remove)
	if !known || k.view.isGone(member.ID) || k.isUnusableReplica(member) {
		return nil
	}
	keepsSeats := !member.Counted || roster.IsVacancyOf(want.Add, member.ID)
	if keepsSeats && k.mayVacate(member) {
		return nil
	}
	// The member is gone for the proposer of a plain removal. Gossip may need seconds to confirm that here.
	if member.Counted && want.Add == "" && !member.Live && !k.messenger.canReach(ctx, member.ID) {
		return nil
	}
	// The proposer has already checked with all other members; see isReplaced.
	successor, found := s.Member(want.Add)
	if found && replaces(successor, member, true) && !k.messenger.canReach(ctx, member.ID) {
		return nil
	}
	return fmt.Errorf("%w: %s is %s", ErrMemberAlive, member.Name, member.State)
}
