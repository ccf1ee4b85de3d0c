package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

// quorumCheckInterval is how often ExtendForQuorum checks whether the other members still need this one.
const quorumCheckInterval = 50 * time.Millisecond

// SurplusTimes returns how long after the request to stop a surplus member usually tries to leave, and the limit for
// ExtendForQuorum. The rest of the shutdown takes up to three tenths of the drain timeout.
func SurplusTimes(drainTimeout time.Duration) (usual, limit time.Duration) {
	return drainTimeout * 7 / 10, drainTimeout * 27 / 10
}

// LeaveIfSurplus removes this node before a graceful shutdown, if its cluster has more members than its intended
// size. Otherwise a deployment that stops all old members together would leave the new ones without a quorum. The
// node stays a member unless the others have its data before ctx is done. It must stop afterwards in either case.
//
// prepare is called before the leave starts, and an error prevents the leave.
func (l *Leaver) LeaveIfSurplus(ctx context.Context, prepare func() error) (hasLeft bool) {
	if l.isLeaving.Load() || !l.Bridge.LeaveOnlyIfSurplus(ctx) {
		return false
	}
	err := l.Check()
	for l.awaitRetry(ctx, err) {
		err = l.Check()
	}
	if err == nil {
		err = prepare()
	}
	if err == nil {
		if !l.isLeaving.CompareAndSwap(false, true) {
			return false
		}
		l.SetLeaving(true)
		err = l.leaveOnce(ctx)
		for l.awaitRetry(ctx, err) {
			err = l.leaveOnce(ctx)
		}
	}
	if err != nil {
		l.Logger.Info("stopping without leaving the cluster", "reason", cmp.Or(context.Cause(ctx), err))
		return false
	}
	l.Logger.Info("left the cluster, because it was above its size; this node rejoins at its next start")
	return true
}

// leaveOnce is like leaveOrStay. After a failure, the node accepts writes again, and other members may try to leave.
func (l *Leaver) leaveOnce(ctx context.Context) error {
	err := l.leaveOrStay(ctx)
	l.Bridge.EndTurnToLeave()
	if err != nil && !l.mayBeRemoved() {
		l.thaw()
	}
	return err
}

// awaitRetry reports whether a surplus member tries again after err, and pauses first if so.
func (l *Leaver) awaitRetry(ctx context.Context, err error) bool {
	if err == nil || mustStay(err) || errors.Is(err, membership.ErrNotMember) {
		return false
	}
	return exitCostsQuorum(l.Bridge.Snapshot()) && sleep.For(ctx, leavePause) == nil
}

// ExtendForQuorum returns a context for LeaveIfSurplus that outlasts usual while the exit of this node would cost the
// other members their quorum, but not beyond limit. Its cause is then that of usual. The caller must cancel it.
func (l *Leaver) ExtendForQuorum(usual context.Context, limit time.Time) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(usual))
	stop := context.AfterFunc(usual, func() {
		defer cancel(context.Cause(usual))
		limited, release := context.WithDeadline(ctx, limit)
		defer release()
		for limited.Err() == nil && exitCostsQuorum(l.Bridge.Snapshot()) {
			_ = sleep.For(limited, quorumCheckInterval) // the condition checks the error
		}
	})
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// exitCostsQuorum reports whether the cluster has a quorum now, but might have none after this node has exited.
// Draining members do not count for the latter, because they are probably stopping too.
func exitCostsQuorum(s *membership.Snapshot) bool {
	isAtRisk := false
	for _, ids := range s.Rosters {
		if !slices.Contains(ids, s.Self) {
			return true // the others may need this node to complete its removal
		}
		running := 0
		staying := 0
		for _, id := range ids {
			member, _ := s.Member(id)
			if member.Live || member.State == membership.Suspect {
				running++
			}
			if id != s.Self && member.State == membership.Alive {
				staying++
			}
		}
		if running < replication.Majority(len(ids)) {
			return false
		}
		isAtRisk = isAtRisk || staying < replication.Majority(len(ids))
	}
	return isAtRisk
}
