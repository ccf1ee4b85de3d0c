package backpressure

import (
	"container/list"
	"context"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

const (
	// allowanceDivisor divides the limit to give the allowance, which is the amount that an
	// application may hold even if others have filled the limiter.
	allowanceDivisor = 8
	// maxAllowances is the number of allowances by which a limiter may exceed its limit.
	maxAllowances = 2
)

// Share is a Limiter as one application uses it. It is safe for concurrent use.
//
// Any application may fill an otherwise idle limiter. Another application is then still admitted
// immediately while it stays within its allowance. Beyond that, the waiting application that holds
// the least goes first.
type Share struct {
	*Limiter
	app *Application
}

// For returns the share of app, which may be nil.
func (l *Limiter) For(app *Application) Share { return Share{l, app} }

// waiter is a request that waits for a Limiter.
type waiter struct {
	app      *Application
	cost     int64
	holds    int64         // what the request has acquired before, see Extend
	number   uint64        // the order of arrival
	admitted chan struct{} // closed when the request is admitted
}

// Acquire waits until a request of cost n is admitted. It returns [errkind.ErrOverloaded] after
// MaxWait, or the error of ctx. After a success, the caller must release the same n to s.
func (s Share) Acquire(ctx context.Context, n int64) error { return s.AcquireWithin(ctx, n, MaxWait) }

// AcquireWithin is like Acquire, but waits for the given time.
func (s Share) AcquireWithin(ctx context.Context, n int64, wait time.Duration) error {
	if s.TryAcquire(n) {
		return nil
	}
	return s.await(ctx, &waiter{app: s.app, cost: s.Cost(n)}, wait)
}

// Extend is like Acquire, for a request that already holds the given amount and needs n more. It
// bypasses the queues and the limit derived from Downstream, and may exceed the limit if other
// requests hold almost nothing. The request could otherwise wait for itself.
func (s Share) Extend(ctx context.Context, holds, n int64) error {
	if holds == 0 {
		return s.Acquire(ctx, n)
	}
	n = s.Cost(n)
	s.mu.Lock()
	isAdmitted := s.mayExtend(s.app, holds, n)
	if isAdmitted {
		s.add(s.app, n)
	}
	s.mu.Unlock()
	if isAdmitted {
		return nil
	}
	return s.await(ctx, &waiter{app: s.app, cost: n, holds: holds}, MaxWait)
}

// Release returns the cost n of an admitted request.
func (s Share) Release(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.add(s.app, -s.Cost(n))
	s.admitWaiters()
}

// TryAcquire admits n if that needs no waiting. It overtakes waiting requests only within the
// allowance, and never those of the same application.
func (s Share) TryAcquire(n int64) bool {
	n = s.Cost(n)
	s.mu.Lock()
	defer s.mu.Unlock()
	isAdmitted := !s.hasWaiters() && s.hasRoom(s.app, n) || s.queues[s.app] == nil && s.isAllowed(s.app, n)
	if isAdmitted {
		s.add(s.app, n)
	}
	return isAdmitted
}

// await queues w and waits for its admission.
func (l *Limiter) await(ctx context.Context, w *waiter, wait time.Duration) error {
	w.admitted = make(chan struct{})
	l.mu.Lock()
	element := l.enqueue(w)
	l.admitWaiters()
	l.mu.Unlock()
	err := errkind.ErrOverloaded
	select {
	case <-w.admitted:
		return nil
	case <-ctx.Done():
		err = ctx.Err()
	case <-time.After(wait):
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.admitWaiters() // IsHeldUp may have changed
	select {
	case <-w.admitted:
		return nil
	default:
	}
	l.dequeue(element)
	l.admitWaiters() // the next waiters may be small enough
	return err
}

// The callers of the functions below hold l.mu.

// add changes the amount that app holds.
func (l *Limiter) add(app *Application, n int64) {
	l.used += n
	if app == nil {
		return
	}
	if held := l.held[app] + n; held == 0 {
		delete(l.held, app)
	} else {
		l.held[app] = held
	}
}

func (l *Limiter) hasWaiters() bool { return len(l.queues) > 0 || l.extending.Len() > 0 }

func (l *Limiter) enqueue(w *waiter) *list.Element {
	if w.holds > 0 {
		return l.extending.PushBack(w)
	}
	l.hasWaited = true
	l.arrivals++
	w.number = l.arrivals
	if l.queues[w.app] == nil {
		l.queues[w.app] = list.New()
	}
	return l.queues[w.app].PushBack(w)
}

func (l *Limiter) dequeue(element *list.Element) {
	w := element.Value.(*waiter)
	if w.holds > 0 {
		l.extending.Remove(element)
		return
	}
	queue := l.queues[w.app]
	queue.Remove(element)
	if queue.Len() == 0 {
		delete(l.queues, w.app)
	}
}

// admitWaiters admits waiters until none can be admitted.
func (l *Limiter) admitWaiters() {
	for l.hasWaiters() {
		element := l.nextAdmissible()
		if element == nil {
			return
		}
		w := element.Value.(*waiter)
		l.add(w.app, w.cost)
		l.dequeue(element)
		close(w.admitted)
	}
}

// nextAdmissible returns a waiter that can be admitted now, or nil.
func (l *Limiter) nextAdmissible() *list.Element {
	for element := l.extending.Front(); element != nil; element = element.Next() {
		w := element.Value.(*waiter)
		if l.mayExtend(w.app, w.holds, w.cost) {
			return element
		}
	}
	var next *list.Element
	for _, queue := range l.queues {
		w := queue.Front().Value.(*waiter)
		if l.isAllowed(w.app, w.cost) {
			return queue.Front()
		}
		if next == nil || l.precedes(w, next.Value.(*waiter)) {
			next = queue.Front()
		}
	}
	if next == nil {
		return nil
	}
	if w := next.Value.(*waiter); !l.hasRoom(w.app, w.cost) {
		return nil
	}
	return next
}

// mayExtend reports whether a request that holds some amount may have n more.
func (l *Limiter) mayExtend(app *Application, holds, n int64) bool {
	return l.used+n <= l.limit.Load() || l.used-holds <= l.allowance() || l.isAllowed(app, n)
}

// precedes reports whether a should be admitted before b, which is from another application.
func (l *Limiter) precedes(a, b *waiter) bool {
	if l.held[a.app] != l.held[b.app] {
		return l.held[a.app] < l.held[b.app]
	}
	return a.number < b.number
}

// currentLimit returns the limit for new requests.
func (l *Limiter) currentLimit() int64 {
	limit := l.limit.Load()
	if l.Downstream != nil {
		limit = min(limit, max(2*l.Downstream.limit.Load(), l.maxLimit/slowStartDivisor))
	}
	return limit
}

func (l *Limiter) allowance() int64 { return max(l.limit.Load()/allowanceDivisor, l.minCost) }

// hasRoom reports whether n fits within the limit, or may exceed it because the limiter is idle.
// One allowance counts as idle for an application, because the requests that overtake it could
// otherwise starve it.
func (l *Limiter) hasRoom(app *Application, n int64) bool {
	if l.used == 0 || l.used+n <= l.currentLimit() || l.used+n <= l.maxLimit && l.isHeldUp() {
		return true
	}
	return app != nil && l.held[app] == 0 && l.used <= l.allowance()
}

// isAllowed reports whether n is within the allowance of app.
func (l *Limiter) isAllowed(app *Application, n int64) bool {
	if app == nil || l.held[app]+n > l.allowance() {
		return false
	}
	base := l.limit.Load()
	for _, held := range l.held {
		base = max(base, held) // a request that exceeds the limit must not use up the allowances
	}
	return l.used+n <= base+maxAllowances*l.allowance()
}
