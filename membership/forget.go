package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/protocol7/snakes/membership/roster"
)

// canSpareTimeout is how long Forget waits for Config.CanSpare. The other members report their
// progress within a second or two.
const canSpareTimeout = 4 * time.Second

// detectionTime is the number of probe intervals that Forget waits for an unresponsive node to be
// marked failed. Each node detects a failure at its own time, so another may already have reported it.
const detectionTime = 10

// Forget permanently removes the member or learner with the given name or node id. The node must be
// gone, or be a replica that does not respond. Any other unresponsive node must be marked failed
// within detectionTime. Removing a member reduces N by one.
//
// Forget first waits up to canSpareTimeout until the removal cannot lose an acknowledged write; see
// Config.CanSpare. It then waits up to changeTimeout for a majority to accept the change. If ctx is
// done before the change is proposed, Forget fails without any effect. After that, it ignores ctx.
//
// With force, Forget continues if the first wait fails, and applies the change locally if there is no
// majority. In both cases it calls Config.BeforeLoss.
// This is safe only if the missing members are permanently lost, because they would otherwise keep
// forming quorums in the old roster. A learner that removes the last member takes its place.
//
// The error is ErrUnknownMember, ErrMemberAlive, *AmbiguousError, ErrNotSpared, ErrLastMember,
// ErrNotMember, that of ctx, or ErrNoMajority. The last also wraps ErrMinority if the change was not proposed.
func (m *Membership) Forget(ctx context.Context, nameOrID string, force bool) error {
	return m.keeper.forget(ctx, nameOrID, force)
}

func (k *rosterKeeper) forget(ctx context.Context, nameOrID string, force bool) error {
	target, err := k.findMember(nameOrID)
	if err != nil {
		return err
	}
	target, err = k.awaitDown(ctx, target)
	if k.ledger.Roster().HasRemoved(target.ID) {
		return nil // another request removed it during the wait
	}
	if err != nil {
		return err
	}
	s := k.view.Snapshot()
	if self, _ := s.Member(k.cfg.ID); self.Replica && s.Alive() > s.Known()/2 {
		return ErrNotMember
	}
	// If no change is possible, skip the wait, so that changeRoster returns the reason.
	if target.Counted && k.proposer.checkCanChange() == nil {
		err = k.awaitCanSpare(ctx)
	}
	if ctx.Err() != nil {
		return cmp.Or(err, ctx.Err())
	}
	// From here on, a cancellation would look like a missing majority, and would leave the proposal pending.
	ctx = context.WithoutCancel(ctx)
	if err != nil && force {
		err = k.cfg.BeforeLoss()
	}
	if err != nil {
		return err
	}
	change := roster.Change{Remove: target.ID}
	err = k.proposer.changeRoster(ctx, func(r roster.Roster) (roster.Change, bool) {
		return change, !r.HasRemoved(target.ID)
	})
	if errors.Is(err, ErrNoMajority) && force && k.view.Snapshot().Joined() {
		if reached, _ := k.messenger.probeIndirectly(ctx, target.ID, len(k.view.Snapshot().Members)); reached {
			return fmt.Errorf("%w: another member can still reach %s", ErrMemberAlive, target.Name)
		}
		err = k.forceOut(ctx, target)
	}
	if errors.Is(err, roster.ErrBadChange) && k.ledger.Roster().HasRemoved(target.ID) {
		return nil // another node removed it concurrently
	}
	return err
}

// awaitDown waits until target is gone or is an unresponsive replica, and returns its latest state.
// It returns ErrMemberAlive as soon as target responds, or after detectionTime.
func (k *rosterKeeper) awaitDown(ctx context.Context, target Member) (Member, error) {
	ctx, cancel := context.WithTimeout(ctx, detectionTime*k.cfg.ProbeInterval)
	defer cancel()
	for !k.view.isGone(target.ID) && (target.Live || !target.Replica) {
		isUndecided := target.Enrolled && !target.Live
		if !isUndecided || !pause(ctx, k.cfg.ProbeInterval/10) {
			return target, fmt.Errorf("%w: %s is %s", ErrMemberAlive, target.Name, target.State)
		}
		latest, isListed := k.view.Snapshot().Member(target.ID)
		if !isListed {
			return target, fmt.Errorf("%w: %s", ErrUnknownMember, target.Name)
		}
		target = latest
	}
	return target, nil
}

// forceOut removes a member without the agreement of the others.
func (k *rosterKeeper) forceOut(ctx context.Context, target Member) error {
	change := roster.Change{Remove: target.ID}
	if r := k.ledger.Roster(); slices.Equal(r.Members(), []string{target.ID}) {
		// Only learners would remain, and no member could promote them.
		if !k.view.isSynced() {
			return ErrLastMember
		}
		change.Add = k.cfg.ID
	}
	if target.Counted {
		if err := k.cfg.BeforeLoss(); err != nil {
			return err
		}
	}
	if err := k.ledger.Force(change); err != nil {
		return err
	}
	k.logger.Warn("member forgotten without a majority",
		"node", target.Name, "id", target.ID, "members", len(k.ledger.Roster().Members()))
	k.proposer.pushUpdate(ctx)
	return nil
}

// awaitCanSpare calls Config.CanSpare with a timeout, and wraps its error in ErrNotSpared.
func (k *rosterKeeper) awaitCanSpare(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, canSpareTimeout)
	defer cancel()
	if err := k.cfg.CanSpare(ctx); err != nil {
		return fmt.Errorf("%w: %w", ErrNotSpared, err)
	}
	return nil
}

// findMember returns the node with the given id, or the only enrolled node with the given name. A node
// that is down takes precedence over its replacement.
func (k *rosterKeeper) findMember(nameOrID string) (Member, error) {
	var found []Member
	for _, member := range k.view.Snapshot().Members {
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

// MinMembers is the number of members below which automatic removal never shrinks a cluster. A
// cluster of two cannot tolerate a failure.
const MinMembers = 3

// removal is a member that is to be removed automatically from a roster.
type removal struct {
	member Member
	roster roster.Roster
	// message is logged once the member is removed.
	message string
}

// runForgetting removes members that Config.ForgetAfter or Config.ClusterSize selects, one at a
// time, until ctx is done.
func (k *rosterKeeper) runForgetting(ctx context.Context) {
	for k.view.awaitChange(ctx, k.forgetSignal) {
		if due, found := k.nextRemoval(ctx, k.ledger.Roster()); found {
			if err := k.forgetAutomatically(ctx, due); err != nil && ctx.Err() == nil {
				k.logger.Debug("cannot forget member yet", "node", due.member.Name, "error", err)
			}
		}
	}
}

// nextRemoval returns a member that this node should remove from r now. Nodes with a higher
// maintenanceRank wait a little longer, so that the first one acts alone if it is configured to.
func (k *rosterKeeper) nextRemoval(ctx context.Context, r roster.Roster) (due removal, found bool) {
	rank, isMember := k.maintenanceRank()
	if !isMember || len(r.Members()) <= MinMembers || k.proposer.checkCanChange() != nil {
		return removal{}, false
	}
	delay := time.Duration(rank) * 5 * k.cfg.ProbeInterval
	for _, member := range downMembers(k.view.Snapshot(), r) {
		if k.cfg.ForgetAfter > 0 && member.State == Failed && k.absentFor(member.ID) >= k.cfg.ForgetAfter+delay {
			return removal{member, r, "member forgotten, because it failed long ago"}, true
		}
	}
	member, found := k.findSurplus(ctx, r, delay)
	return removal{member, r, "member forgotten, because it is down and the cluster is above its size"}, found
}

// forgetAutomatically is Forget without an operator. It does nothing if the roster changes
// meanwhile, because both the reason for the removal and the result of Config.CanSpare depend on
// the roster.
func (k *rosterKeeper) forgetAutomatically(ctx context.Context, due removal) error {
	id := due.member.ID
	if err := k.awaitCanSpare(ctx); err != nil {
		return err
	}
	absence := k.absentFor(id)
	err := k.proposer.changeRoster(ctx, func(r roster.Roster) (roster.Change, bool) {
		return roster.Change{Remove: id}, r.Equal(due.roster) && k.view.isGone(id)
	})
	if err == nil && k.ledger.Roster().HasRemoved(id) {
		k.logger.Warn(due.message, "node", due.member.Name, "id", id, "missed", absence.Round(time.Second))
	}
	return err
}
