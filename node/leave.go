package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/internal/sleep"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/replication"
)

const (
	leaveTimeout = 10 * time.Second // for one attempt to leave
	leavePause   = time.Second      // between attempts
	// maxLeaveAttempts is the number of consecutive attempts that may fail with ErrTooFewStay
	// before the leave is cancelled. It allows for a member that has only missed one response. It
	// is low because writes that need this node fail in the meantime.
	maxLeaveAttempts = 3
)

// Leave starts removing this node from the cluster permanently, after which Run returns. It does
// not wait for the removal. It implements api.Config.Operations.
func (n *Node) Leave() error {
	if n.isLeaving.Load() {
		return nil
	}
	s := n.membership.Snapshot()
	self, _ := s.Member(n.id)
	live := s.Alive()
	majority := replication.Majority(s.Known())
	switch {
	case !s.Joined():
		return errkind.Errorf(replication.ErrNotReady, "This node has not joined a cluster yet, so it cannot leave.")
	case !self.Counted && !self.Replica:
		return membership.ErrNotMember
	case self.Counted && s.Known() == 1:
		return membership.ErrLastMember
	case live < majority:
		missed := &replication.QuorumError{
			Op:      "leave",
			Need:    majority,
			Alive:   live,
			Known:   s.Known(),
			Written: replication.WrittenNo,
		}
		return errkind.Errorf(missed,
			"%d of %s must agree before this node can leave, but only %s alive. Retry when more members are alive.",
			majority, verdict.Count(s.Known(), "member", "members"), verdict.Count(live, "is", "are"))
	case self.Counted && !n.replication.Syncer.Synced():
		return errkind.Errorf(replication.ErrNotReady,
			"This node cannot leave until it has caught up. Retry when it is ready, or stop it and then forget it.")
	case !n.isMerged.Load():
		return errkind.Errorf(replication.ErrNotReady,
			"This node is still replicating its archived data. Retry when it is ready.")
	case self.Counted && live-1 < replication.Majority(s.Known()-1):
		return errkind.Errorf(membership.ErrTooFewStay,
			"Of the %s that would remain, %s alive, which is too few for any write. "+
				"Start the other members, or forget any that are permanently lost, and then retry.",
			verdict.Count(s.Known()-1, "member", "members"), verdict.Count(live-1, "is", "are"))
	}
	if n.isLeaving.CompareAndSwap(false, true) {
		n.leaveError.Store(nil)
		n.leaveRequests <- struct{}{} // never blocks, because runLeave has received the previous request
	}
	return nil
}

// AcceptLoss accepts the loss of writes in an unreadable part of the journal, or of data that only
// unavailable members have. It implements api.Config.Operations.
func (n *Node) AcceptLoss() error {
	switch {
	case !n.membership.Snapshot().Joined():
		return replication.ErrNotReady
	case n.replication.Syncer.Synced():
		if loss := n.store.Loss(); loss.ID == "" || loss.Accepted {
			return errkind.ErrSynced
		}
		n.logger.Warn("loss accepted: the unreadable part of the journal")
		return n.store.AcceptLoss()
	}
	if err := n.databases.Recovery.BeginRecovery(); err != nil {
		return err
	}
	n.logger.Warn("loss accepted: data that only unavailable members have")
	n.replication.Syncer.AcceptLoss()
	return nil
}

// runLeave waits for a call to Leave and then leaves the cluster. It returns when ctx is done or
// the node has left, which the membership reports to awaitStop.
func (n *Node) runLeave(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.leaveRequests:
		}
		err := n.leaveOrStay(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		n.replication.Replica.Thaw()
		n.membership.EndTurnToLeave()
		n.logger.Error("cannot leave the cluster; accepting writes again", "error", err)
		n.leaveError.Store(new(errkind.Detail(err)))
		n.cancelLeave()
	}
}

// stayReason returns the reason why the last leave was cancelled. It returns "" while a leave is in
// progress or if none was requested.
func (n *Node) stayReason() string {
	if reason := n.leaveError.Load(); reason != nil {
		return *reason
	}
	return ""
}

// leaveOrStay retries until the node has left or ctx is done. It fails with ErrLastMember if all
// other members have left first, and with ErrTooFewStay if the remaining live members could not
// form a quorum.
func (n *Node) leaveOrStay(ctx context.Context) error {
	n.logger.Info("leaving the cluster permanently; waiting until the other members have all data")
	n.drainToLeave()
	self, _ := n.membership.Snapshot().Member(n.id)
	n.isHandedOver.Store(self.Replica) // a replica never has the only copy of an acknowledged write
	if !self.Replica {
		if err := n.membership.AwaitTurnToLeave(ctx); err != nil {
			return err
		}
	}
	// Stop accepting writes, because they might not reach another node before this one leaves.
	n.replication.Replica.Freeze(fmt.Errorf("%w: this node is leaving the cluster", replication.ErrClosed))
	tooFew := 0 // consecutive attempts that failed with ErrTooFewStay
	for {
		err := n.tryToLeave(ctx)
		if errors.Is(err, membership.ErrTooFewStay) {
			tooFew++
		} else {
			tooFew = 0
		}
		if err == nil || errors.Is(err, membership.ErrLastMember) || tooFew == maxLeaveAttempts || ctx.Err() != nil {
			return err
		}
		n.logger.Warn("cannot leave the cluster yet; retrying", "error", err, "again_in", leavePause)
		if sleep.For(ctx, leavePause) != nil {
			return ctx.Err()
		}
	}
}

// tryToLeave waits until the live members have all data of this node, and then leaves.
func (n *Node) tryToLeave(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, leaveTimeout, fmt.Errorf("timed out after %v", leaveTimeout))
	defer cancel()
	s := n.membership.Snapshot()
	// A node that is no longer a member only has to notify the others. The last member has nobody
	// to hand over to, and membership.Leave returns an error for it.
	if self, _ := s.Member(n.id); self.Counted && s.Known() > 1 {
		if err := n.membership.MayLeave(); err != nil {
			return err // fail before the wait, during which this node rejects writes
		}
		if err := n.replication.Monitor.AwaitHandoff(ctx); err != nil {
			return fmt.Errorf("wait until the live members have all data: %w", context.Cause(ctx))
		}
		n.isHandedOver.Store(true)
	}
	return n.membership.Leave(ctx)
}
