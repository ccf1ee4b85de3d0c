package backpressure

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/errkind"
)

// MaxWait is how long a request waits for a Limiter. A burst is served late; under lasting overload
// requests are refused long before their clients give up.
const MaxWait = time.Second

// SmallBody is the size of the largest request or response that needs no memory from a Limiter.
const SmallBody = 16 << 10

// Limiter is a weighted semaphore that is fair and can adapt its limit. It admits requests in the
// order in which they came. A single request is always admitted, however large it is. Safe for
// concurrent use.
type Limiter struct {
	maxLimit int64
	minCost  int64 // each request costs at least this
	// Downstream is the limiter that requests need next, nil if there is none. At most twice its
	// limit is admitted here, because more would only wait there, but always an eighth of this limiter's
	// size. Set it before the first Acquire.
	Downstream *Limiter
	limit      atomic.Int64 // maxLimit at most, see Observe; changed with mu held

	mu        sync.Mutex // guards the fields below
	used      int64
	waiters   list.List // of *waiter
	hasWaited bool      // a request has waited since Observe raised the limit
	reducedAt time.Time // when Observe last lowered the limit
}

// waiter is a request that waits for a Limiter.
type waiter struct {
	cost     int64
	admitted chan struct{} // closed when it is
}

// NewLimiter returns a Limiter of size bytes, or of whatever else its callers count.
func NewLimiter(size int64) *Limiter {
	l := &Limiter{maxLimit: size}
	l.limit.Store(size)
	return l
}

// NewRequestLimiter returns a Limiter of so many requests if their values are empty, and of values
// with so many bytes in all.
func NewRequestLimiter(requests, bytes int64) *Limiter {
	l := NewLimiter(max(requests, bytes))
	l.minCost = l.maxLimit / requests
	return l
}

// Limits bound what all requests of clients for keys do at a time, in whatever protocol they come.
type Limits struct {
	// Reads and Writes limit how many are under way, Requests and Responses the memory for what
	// clients have sent and get.
	Reads, Writes, Requests, Responses *Limiter
}

// Size returns the size with which l was created.
func (l *Limiter) Size() int64 { return l.maxLimit }

// Cost returns what a request with a value of so many bytes costs. A caller with several requests
// acquires, observes and releases the sum.
func (l *Limiter) Cost(value int64) int64 { return max(value, l.minCost) }

// slowStartDivisor is the part of its limit that a limiter with slow start begins with.
const slowStartDivisor = 8

// WithSlowStart makes l begin with a low limit, which doubles with each round of requests that end
// in time, until one does not. Otherwise the first burst would be late as a whole on a slow disk.
// (Slow start: RFC 5681, section 3.1.)
func (l *Limiter) WithSlowStart() *Limiter {
	l.limit.Store(max(l.maxLimit/slowStartDivisor, l.minCost))
	return l
}

// Acquire waits until a request of cost n is admitted, for MaxWait at most. After that it returns
// ErrOverloaded, or the error of ctx if that ends first. The caller releases the same n.
func (l *Limiter) Acquire(ctx context.Context, n int64) error {
	return l.AcquireWithin(ctx, n, MaxWait)
}

// Extend is Acquire for a request that already holds memory and needs more to be read completely. It is
// not subject to the limit of Downstream, for which the request could otherwise wait for itself.
func (l *Limiter) Extend(ctx context.Context, n int64) error {
	l.mu.Lock()
	fits := l.used+max(n, l.minCost) <= l.limit.Load()
	if fits {
		l.used += max(n, l.minCost)
	}
	l.mu.Unlock()
	if fits {
		return nil
	}
	return l.Acquire(ctx, n)
}

// tryAcquire reports whether n was admitted at once. It overtakes no request that waits.
func (l *Limiter) tryAcquire(n int64) bool {
	n = max(n, l.minCost)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiters.Len() > 0 || !l.hasRoom(n) {
		return false
	}
	l.used += n
	return true
}

// hasRoom reports whether n can be admitted. The caller holds l.mu.
func (l *Limiter) hasRoom(n int64) bool {
	limit := l.limit.Load()
	if l.Downstream != nil {
		limit = min(limit, max(2*l.Downstream.limit.Load(), l.maxLimit/slowStartDivisor))
	}
	return l.used == 0 || l.used+n <= limit
}

// AcquireWithin is like Acquire, but waits for the given time.
func (l *Limiter) AcquireWithin(ctx context.Context, n int64, wait time.Duration) error {
	if l.tryAcquire(n) {
		return nil
	}
	w := &waiter{max(n, l.minCost), make(chan struct{})}
	l.mu.Lock()
	l.hasWaited = true
	element := l.waiters.PushBack(w)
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
	select {
	case <-w.admitted: // just before the lock
		return nil
	default:
	}
	l.waiters.Remove(element)
	l.admitWaiters() // the next ones may be smaller
	return err
}

// admitWaiters admits the first waiters, as far as the limit allows. The caller holds l.mu.
func (l *Limiter) admitWaiters() {
	for first := l.waiters.Front(); first != nil; first = l.waiters.Front() {
		w := first.Value.(*waiter)
		if !l.hasRoom(w.cost) {
			return
		}
		l.used += w.cost
		close(w.admitted)
		l.waiters.Remove(first)
	}
}

// Release gives back what Acquire took for n.
func (l *Limiter) Release(n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.used -= max(n, l.minCost)
	l.admitWaiters()
}

const (
	// targetLatency is how long a write may take: clients wait much longer. If it takes longer, too
	// many writes run side by side, and would end no later one after the other.
	targetLatency = time.Second
	// growthDivisor is how slowly the limit grows once it was too high: by an eighth of what ends
	// while other requests wait.
	growthDivisor = 8
)

// Observe adapts the limit to how long a request of cost n took that began at the given time, since
// a disk does not tell how much it can do. The limit rises in steps and falls in proportion, as
// in TCP (additive increase, multiplicative decrease: RFC 5681, section 3.1).
func (l *Limiter) Observe(n int64, began time.Time) {
	took := time.Since(began)
	if took <= targetLatency && l.limit.Load() == l.maxLimit {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	limit := l.limit.Load()
	switch {
	case took > targetLatency && began.After(l.reducedAt): // earlier requests ran under the old limit
		l.limit.Store(max(int64(float64(limit)*targetLatency.Seconds()/took.Seconds()), l.minCost))
		l.reducedAt = time.Now()
	case took <= targetLatency/2 && l.hasWaited:
		n = max(n, l.minCost)
		if !l.reducedAt.IsZero() {
			n = max(1, n/growthDivisor)
		}
		l.limit.Store(min(limit+n, l.maxLimit))
		l.hasWaited = l.waiters.Len() > 0
		l.admitWaiters()
	}
}
