package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/replication"
)

const (
	// maxFrozenTime is how long a leaving node rejects writes before it cancels the leave. Other nodes may need
	// it for their quorums.
	maxFrozenTime = 10 * time.Second
	// attemptTimeout limits one attempt, so that the next one checks the remaining members again.
	attemptTimeout = 10 * time.Second
	leavePause     = time.Second // between attempts
	// maxTooFew is the number of consecutive attempts that may fail with ErrTooFewStay before the leave is
	// cancelled. It allows for a member that has only missed one response.
	maxTooFew = 3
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
	isFrozen     atomic.Bool
	isHandedOver atomic.Bool
	stayReason   atomic.Pointer[string]
}

// NewLeaver returns a Leaver, whose Run the caller must start.
func NewLeaver(cfg LeaverConfig) *Leaver {
	return &Leaver{LeaverConfig: cfg, requests: make(chan struct{}, 1)}
}

// IsFrozen reports whether the node rejects writes because it is leaving.
func (l *Leaver) IsFrozen() bool { return l.isFrozen.Load() }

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
			majority, text.Count(s.Known(), "member", "members"), text.Count(live, "is", "are"))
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
			text.Count(s.Known()-1, "member", "members"), text.Count(live-1, "is", "are"))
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
		l.thaw()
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

// leaveOrStay returns nil once the node has left, or else the reason why it stays.
func (l *Leaver) leaveOrStay(ctx context.Context) error {
	l.Logger.Info("leaving the cluster permanently; waiting until the other members have all data")
	s := l.Bridge.Snapshot()
	if self, _ := s.Member(s.Self); self.Replica {
		l.isHandedOver.Store(true) // a replica never has the only copy of an acknowledged write
		l.freeze()
		return l.retry(ctx, l.Bridge.Leave)
	}
	if err := l.Bridge.AwaitTurnToLeave(ctx); err != nil {
		return err
	}
	// A member that is far behind may take long, so the node hands over most of its data while it accepts writes.
	if err := l.retry(ctx, l.handOver); err != nil {
		return err
	}
	l.freeze()
	limited, cancel := context.WithTimeout(ctx, maxFrozenTime)
	defer cancel()
	err := l.retry(limited, l.tryToLeave)
	// Once this node has accepted its removal, any member may complete it, so the node cannot decide to stay.
	for err != nil && l.mayBeRemoved() && sleep.For(ctx, leavePause) == nil {
		err = l.attempt(ctx, l.tryToLeave)
	}
	if err != nil && limited.Err() != nil && !errors.Is(err, membership.ErrTooFewStay) {
		return errkind.Errorf(err, "The other members did not take over the data and agree to the removal within %v. "+
			"Fix the problems that snakes status reports, and then retry.", maxFrozenTime)
	}
	return err
}

// freeze makes the node reject writes, because they might not reach another node before this one leaves.
func (l *Leaver) freeze() {
	l.isFrozen.Store(true)
	l.Bridge.Replication.Replica.Freeze(fmt.Errorf("%w: this node is leaving the cluster", replication.ErrClosed))
}

// thaw undoes freeze.
func (l *Leaver) thaw() {
	l.Bridge.Replication.Replica.Thaw()
	l.isFrozen.Store(false)
	l.isHandedOver.Store(false)
}

// mayBeRemoved reports whether a roster without this node is in force or was proposed.
func (l *Leaver) mayBeRemoved() bool {
	s := l.Bridge.Snapshot()
	return slices.ContainsFunc(s.Rosters, func(ids []string) bool { return !slices.Contains(ids, s.Self) })
}

// retry repeats step until it succeeds or ctx is done, and returns its last error. It stops earlier if the cluster
// needs this member, or if the remaining ones could not serve.
func (l *Leaver) retry(ctx context.Context, step func(context.Context) error) error {
	for tooFew := 0; ; {
		err := l.attempt(ctx, step)
		if errors.Is(err, membership.ErrTooFewStay) {
			tooFew++
		} else {
			tooFew = 0
		}
		if err == nil || mustStay(err) || tooFew == maxTooFew || ctx.Err() != nil {
			return err
		}
		l.Logger.Warn("cannot leave the cluster yet; retrying", "error", err, "again_in", leavePause)
		if sleep.For(ctx, leavePause) != nil {
			return err
		}
	}
}

// mustStay reports whether err means that the cluster would be too small without this member.
func mustStay(err error) bool {
	return errors.Is(err, membership.ErrLastMember) || errors.Is(err, membership.ErrNotSurplus)
}

func (l *Leaver) attempt(ctx context.Context, step func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	return step(ctx)
}

// handOver waits until the other members have the data that this node has now.
func (l *Leaver) handOver(ctx context.Context) error {
	s := l.Bridge.Snapshot()
	// A node that is no longer a member only has to notify the others. The last member has nobody
	// to hand over to, and membership.Leave returns an error for it.
	if self, _ := s.Member(s.Self); !self.Counted || s.Known() == 1 {
		return nil
	}
	if err := l.Bridge.MayLeave(); err != nil {
		return err
	}
	if err := l.Bridge.Replication.Monitor.AwaitHandoff(ctx); err != nil {
		return fmt.Errorf("wait until the other members have all data: %w", err)
	}
	l.isHandedOver.Store(l.IsFrozen())
	return nil
}

func (l *Leaver) tryToLeave(ctx context.Context) error {
	if err := l.handOver(ctx); err != nil {
		return err
	}
	return l.Bridge.Leave(ctx)
}
