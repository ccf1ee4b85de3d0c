package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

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

// LeaverConfig has the dependencies of a Leaver.
type LeaverConfig struct {
	Bridge *Bridge
	// IsMerged reports whether the other members have the records of all archives of this node.
	IsMerged func() bool
	// SetLeaving is called with true when a leave starts, and with false when it is cancelled.
	SetLeaving func(bool)
	Logger     hclog.Logger
}

// Leaver removes this node from its cluster on request. It is safe for concurrent use.
type Leaver struct {
	LeaverConfig

	requests     chan struct{} // signals Run; has a buffer of one
	isLeaving    atomic.Bool
	isHandedOver atomic.Bool
	stayReason   atomic.Pointer[string]
}

// NewLeaver returns a Leaver, whose Run the caller must start.
func NewLeaver(cfg LeaverConfig) *Leaver {
	return &Leaver{LeaverConfig: cfg, requests: make(chan struct{}, 1)}
}

// IsHandedOver reports whether the other members have all data from before the leave started.
func (l *Leaver) IsHandedOver() bool { return l.isHandedOver.Load() }

// Check returns the reason why the node cannot start to leave, or nil if it can or already has.
func (l *Leaver) Check() error {
	if l.isLeaving.Load() {
		return nil
	}
	s := l.Bridge.Snapshot()
	self, _ := s.Member(s.Self)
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
	case self.Counted && !l.Bridge.Replication.Syncer.Synced():
		return errkind.Errorf(replication.ErrNotReady,
			"This node cannot leave until it has caught up. Retry when it is ready, or stop it and then forget it.")
	case !l.IsMerged():
		return errkind.Errorf(replication.ErrNotReady,
			"This node is still replicating its archived data. Retry when it is ready.")
	case self.Counted && live-1 < replication.Majority(s.Known()-1):
		return errkind.Errorf(membership.ErrTooFewStay,
			"Of the %s that would remain, %s alive, which is too few for any write. "+
				"Start the other members, or forget any that are permanently lost, and then retry.",
			verdict.Count(s.Known()-1, "member", "members"), verdict.Count(live-1, "is", "are"))
	}
	return nil
}

// Start starts a leave unless one is in progress. It does not wait for the removal.
func (l *Leaver) Start() {
	if l.isLeaving.CompareAndSwap(false, true) {
		l.stayReason.Store(nil)
		l.SetLeaving(true)
		l.requests <- struct{}{} // never blocks, because Run has received the previous request
	}
}

// Run waits for a call to Start and then leaves the cluster. It returns when ctx is done or
// the node has left, which the membership reports through Fatal.
func (l *Leaver) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.requests:
		}
		err := l.leaveOrStay(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		l.Bridge.Replication.Replica.Thaw()
		l.Bridge.EndTurnToLeave()
		l.Logger.Error("cannot leave the cluster; accepting writes again", "error", err)
		l.stayReason.Store(new(errkind.Detail(err)))
		l.SetLeaving(false)
		l.isLeaving.Store(false)
	}
}

// StayReason returns the reason why the last leave was cancelled. It returns "" while a leave is in
// progress or if none was requested.
func (l *Leaver) StayReason() string {
	if reason := l.stayReason.Load(); reason != nil {
		return *reason
	}
	return ""
}

// leaveOrStay retries until the node has left or ctx is done. It fails with ErrLastMember if all
// other members have left first, and with ErrTooFewStay if the remaining live members could not
// form a quorum.
func (l *Leaver) leaveOrStay(ctx context.Context) error {
	l.Logger.Info("leaving the cluster permanently; waiting until the other members have all data")
	s := l.Bridge.Snapshot()
	self, _ := s.Member(s.Self)
	l.isHandedOver.Store(self.Replica) // a replica never has the only copy of an acknowledged write
	if !self.Replica {
		if err := l.Bridge.AwaitTurnToLeave(ctx); err != nil {
			return err
		}
	}
	// Stop accepting writes, because they might not reach another node before this one leaves.
	l.Bridge.Replication.Replica.Freeze(fmt.Errorf("%w: this node is leaving the cluster", replication.ErrClosed))
	tooFew := 0 // consecutive attempts that failed with ErrTooFewStay
	for {
		err := l.tryToLeave(ctx)
		if errors.Is(err, membership.ErrTooFewStay) {
			tooFew++
		} else {
			tooFew = 0
		}
		if err == nil || errors.Is(err, membership.ErrLastMember) || tooFew == maxLeaveAttempts || ctx.Err() != nil {
			return err
		}
		l.Logger.Warn("cannot leave the cluster yet; retrying", "error", err, "again_in", leavePause)
		if sleep.For(ctx, leavePause) != nil {
			return ctx.Err()
		}
	}
}

// tryToLeave waits until the live members have all data of this node, and then leaves.
func (l *Leaver) tryToLeave(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, leaveTimeout, fmt.Errorf("timed out after %v", leaveTimeout))
	defer cancel()
	s := l.Bridge.Snapshot()
	// A node that is no longer a member only has to notify the others. The last member has nobody
	// to hand over to, and membership.Leave returns an error for it.
	if self, _ := s.Member(s.Self); self.Counted && s.Known() > 1 {
		if err := l.Bridge.MayLeave(); err != nil {
			return err // fail before the wait, during which this node rejects writes
		}
		if err := l.Bridge.Replication.Monitor.AwaitHandoff(ctx); err != nil {
			return fmt.Errorf("wait until the live members have all data: %w", context.Cause(ctx))
		}
		l.isHandedOver.Store(true)
	}
	return l.Bridge.Leave(ctx)
}
