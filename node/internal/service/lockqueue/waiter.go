package lockqueue

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/service/lockstate"
	"github.com/protocol7/snakes/replication"
)

const (
	// confirmDelay is how long the first waiter postpones the quorum read of a change that needs no
	// reaction. An immediate read would compete with the write of the node whose turn it is.
	confirmDelay = 50 * time.Millisecond
	// maxAttempts limits the consecutive updates with an unknown outcome. The client cannot resolve
	// such an outcome if the node has generated its ID.
	maxAttempts = 3
)

// Store accesses one lock with the rights of one client.
type Store interface {
	// Update atomically applies change, which reports whether to write, and returns the committed
	// state. change may be called several times, also with states that are not committed.
	Update(ctx context.Context, change func(*lockstate.State) bool) (lockstate.State, error)
	// Peek returns this node's copy, which may be outdated or uncommitted.
	Peek() (lockstate.State, error)
}

// Request is a client's request for a lock.
type Request struct {
	Key string
	// Claim needs all fields but IsFirst and Next.
	Claim lockstate.Claim
	Store Store
	// OnWait, unless nil, is called with the last known holder, which may be nil, when the request
	// starts waiting and then every lockstate.Heartbeat.
	OnWait func(*lockstate.Holder)
}

// Grant is an acquired or renewed lock.
type Grant struct {
	lockstate.Place
	// Start precedes the write, so the lock is held for at least its TTL from then.
	Start time.Time
}

// waiter is a Request in progress. Other goroutines only read Request, set isCancelled and call signal.
type waiter struct {
	Request
	queues      *Queues
	queue       *queue
	wake        chan struct{}
	isCancelled atomic.Bool

	retryAt     time.Time // when to update the lock, if this waiter may; zero before the first time
	reportAt    time.Time // when OnWait is due
	lacksSpace  bool      // the node could not be listed, so this waiter continues without an order
	hasReported bool      // OnWait was called with a holder
}

// Acquire waits for a lock until the deadline of the claim, and then fails with errkind.ErrLockHeld. It
// returns context.Canceled if ctx is done, the client has left, or Cancel is called. Other errors are
// those of the Store and of Replica.CheckCurrent.
func (qs *Queues) Acquire(ctx context.Context, r Request) (grant Grant, err error) {
	w := &waiter{Request: r, queues: qs, wake: make(chan struct{}, 1)}
	qs.enter(w)
	defer func() {
		isWritable := err == nil || errors.Is(err, errkind.ErrLockHeld) || errors.Is(err, context.Canceled)
		if qs.leave(w) && isWritable {
			w.withdraw()
		}
		qs.release(w.queue, err == nil)
	}()
	return w.await(ctx)
}

// await updates the lock whenever that is due, and sleeps in between.
func (w *waiter) await(ctx context.Context) (Grant, error) {
	isFollowing := false
	for w.isWanted(ctx) {
		claim, seen, holder := w.queues.position(w)
		if claim.IsFirst && !isFollowing {
			isFollowing = true
			defer w.queues.replica.NotifyKey(w.Key, w.wake)()
		}
		if claim.IsFirst && (holder != nil || !w.retryAt.IsZero()) { // a new queue starts with an update
			w.scheduleUpdate(claim, seen)
		}
		isOverdue := w.isOverdue()
		isRetry := seen.Holder() != nil && seen.Holder().ID == claim.Client.ID
		if isOverdue || isRetry || claim.IsFirst && !time.Now().Before(w.retryAt) {
			grant, err := w.update(ctx)
			if err != nil || grant.Holder != nil && grant.Holder.ID == claim.Client.ID {
				return grant, err
			}
			if isOverdue && time.Until(w.retryAt) > lockstate.Precedence {
				return Grant{}, newHeldError(grant.Holder)
			}
		}
		wakeAt := w.retryAt
		if !isOverdue {
			if err := w.queues.replica.CheckCurrent(); err != nil {
				return Grant{}, err
			}
			wakeAt = w.report()
			if claim.IsFirst {
				wakeAt = earliest(wakeAt, w.retryAt)
			}
		}
		select {
		case <-w.wake:
		case <-time.After(time.Until(wakeAt)):
		case <-ctx.Done():
		}
	}
	return Grant{}, context.Canceled
}

// newHeldError describes a lock that is not free. h is nil if its key was deleted.
func newHeldError(h *lockstate.Holder) error {
	state := lockstate.RevokedText
	if h != nil {
		state = h.String()
	}
	return errkind.Errorf(errkind.ErrLockHeld,
		"The lock is %s. To wait longer, use a parameter such as wait=30s.", state)
}

// scheduleUpdate brings retryAt forward if the node's copy of the lock calls for it.
func (w *waiter) scheduleUpdate(claim lockstate.Claim, seen lockstate.Observation) {
	s, err := w.Store.Peek()
	if err != nil {
		w.retryAt = time.Now()
		return
	}
	isNew := !seen.IsCurrent(s)
	outcome, at := claim.Apply(&s, seen)
	switch {
	case outcome != lockstate.Unchanged, isNew && s.Awaited: // alternating with direct clients needs every state
		at = time.Now()
	case isNew:
		at = time.Now().Add(confirmDelay)
	}
	w.retryAt = earliest(at, cmp.Or(w.retryAt, at))
}

// update applies the claim and returns the resulting slot, whoever holds it.
func (w *waiter) update(ctx context.Context) (Grant, error) {
	var outcome lockstate.Outcome
	apply := func(s *lockstate.State) bool {
		outcome = w.applyClaim(ctx, s)
		return outcome != lockstate.Unchanged
	}
	var unknown error
	for range maxAttempts {
		start := time.Now()
		s, err := w.Store.Update(ctx, apply)
		if err != nil && errkind.Of(err).Class == errkind.Unavailable && errkind.MayHaveTakenEffect(err) {
			unknown = err
			continue
		}
		if err != nil && errkind.Of(err).Class == errkind.NoSpace && outcome == lockstate.Listed {
			w.lacksSpace = true
			return w.update(ctx)
		}
		if err != nil {
			return Grant{}, cmp.Or(unknown, err)
		}
		w.queues.observe(w.queue, s)
		if w.isWanted(ctx) && !replication.HasClientLeft(ctx) {
			return Grant{s.Place, start}, nil
		}
		if outcome == lockstate.Granted {
			w.undo(s.Holder)
		}
		return Grant{}, cmp.Or(unknown, context.Canceled)
	}
	return Grant{}, unknown
}

// applyClaim is Claim.Apply, but omits the changes that this request must not write.
func (w *waiter) applyClaim(ctx context.Context, s *lockstate.State) (outcome lockstate.Outcome) {
	if !w.isWanted(ctx) {
		return lockstate.Unchanged
	}
	stored := *s
	claim, seen, holder := w.queues.position(w)
	outcome, w.retryAt = claim.Apply(s, seen)
	// A client with a short timeout needs to learn of the holder before a slow disk has stored the list.
	reportsFirst := w.OnWait != nil && holder == nil && s.Holder != nil
	if outcome == lockstate.Listed && (reportsFirst || w.lacksSpace) {
		*s = stored
		return lockstate.Unchanged
	}
	return outcome
}

// undo releases a grant that no client has received. After an error, the lock is free when its TTL ends.
func (w *waiter) undo(granted *lockstate.Holder) {
	_, _ = w.Store.Update(context.Background(), func(s *lockstate.State) bool {
		isOwn := lockstate.IsSameRenewal(s.Holder, granted)
		s.FreePlace(granted.ID)
		return isOwn
	})
}

// withdraw removes the entry of a node without waiters. After an error, the entry delays one turn.
func (w *waiter) withdraw() {
	if _, seen, _ := w.queues.position(w); seen.IsListed(w.Claim.Node) {
		_, _ = w.Store.Update(context.Background(), func(s *lockstate.State) bool {
			claim, _, _ := w.queues.position(w)
			return claim.Withdraw(s)
		})
	}
}

// report calls OnWait if that is due. It returns when it is due again, or the deadline if that is earlier.
func (w *waiter) report() time.Time {
	if w.OnWait == nil {
		return w.Claim.Deadline
	}
	_, _, holder := w.queues.position(w)
	if !time.Now().Before(w.reportAt) || holder != nil && !w.hasReported {
		w.hasReported = holder != nil
		w.reportAt = time.Now().Add(lockstate.Heartbeat(holder))
		w.OnWait(holder)
	}
	return earliest(w.reportAt, w.Claim.Deadline)
}

func (w *waiter) isWanted(ctx context.Context) bool { return ctx.Err() == nil && !w.isCancelled.Load() }

func (w *waiter) isOverdue() bool { return !time.Now().Before(w.Claim.Deadline) }

func (w *waiter) signal() {
	select {
	case w.wake <- struct{}{}:
	default: // a signal is pending already
	}
}

func earliest(times ...time.Time) time.Time { return slices.MinFunc(times, time.Time.Compare) }
