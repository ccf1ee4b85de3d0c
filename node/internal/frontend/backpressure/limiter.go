package backpressure

import (
	"container/list"
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// MaxWait is how long a request waits for a Limiter. It is long enough to absorb a burst. Under
// sustained overload, requests are rejected well before their clients time out.
const MaxWait = time.Second

// SmallBody is the size of the largest request or response that needs no memory from a Limiter.
const SmallBody = 16 << 10

// Limiter is a weighted semaphore with a FIFO queue for each application and an adaptive limit. It
// is safe for concurrent use.
type Limiter struct {
	maxLimit int64
	minCost  int64 // the minimum cost of a request
	// Downstream is the limiter that requests acquire next, or nil. This limiter admits at most
	// twice the current limit of Downstream, because further requests would only wait there. It
	// always admits an eighth of its own size. Set Downstream before the first Acquire.
	Downstream *Limiter
	// IsHeldUp, if not nil, reports whether requests are slow for a reason that fewer requests would not remove. The
	// whole size is then available, and Observe does not lower the limit. Set it before the first Acquire.
	IsHeldUp func() bool
	limit    atomic.Int64 // at most maxLimit; changed only with mu held

	mu        sync.Mutex // guards the fields below
	used      int64
	held      map[*Application]int64      // the part of used that each application holds, if any
	queues    map[*Application]*list.List // of *waiter; none is empty
	extending list.List                   // of *waiter, see Share.Extend
	arrivals  uint64                      // counts the waiters
	hasWaited bool                        // a request has waited since Observe last raised the limit
	reducedAt time.Time                   // when Observe last lowered the limit
	uploads   uploads
}

// NewLimiter returns a Limiter of the given size, which is usually a number of bytes.
func NewLimiter(size int64) *Limiter {
	l := &Limiter{
		maxLimit: size,
		held:     make(map[*Application]int64),
		queues:   make(map[*Application]*list.List),
	}
	l.limit.Store(size)
	return l
}

// NewRequestLimiter returns a Limiter that bounds both the number of concurrent requests and the
// total size of their values.
func NewRequestLimiter(requests, bytes int64) *Limiter {
	l := NewLimiter(max(requests, bytes))
	l.minCost = l.maxLimit / requests
	return l
}

// Limits holds the limiters that all client requests for keys share, in any protocol.
type Limits struct {
	// Reads and Writes limit the operations in flight.
	Reads, Writes *Limiter
	// Requests and Responses limit the memory for data received from and sent to clients.
	Requests, Responses *Limiter
	// Watches limits the number of open watches and HTTP subscriptions.
	Watches *Limiter
}

// Size returns the size with which l was created.
func (l *Limiter) Size() int64 { return l.maxLimit }

// Cost returns the cost of a request whose value has the given size. A caller with a batch of
// requests acquires, observes and releases the sum of their costs.
func (l *Limiter) Cost(value int64) int64 { return max(value, l.minCost) }

// slowStartDivisor divides the size of a limiter with slow start to give its initial limit.
const slowStartDivisor = 8

// WithSlowStart lowers the initial limit of l, and returns l. The limit doubles with each round of
// fast requests, until a request is slow (RFC 5681, section 3.1). Without slow start, all requests
// of the first burst would be late on a slow disk.
func (l *Limiter) WithSlowStart() *Limiter {
	l.limit.Store(max(l.maxLimit/slowStartDivisor, l.minCost))
	return l
}

// Acquire is [Share.Acquire] for a request that belongs to no application.
func (l *Limiter) Acquire(ctx context.Context, n int64) error { return l.For(nil).Acquire(ctx, n) }

// Release returns the cost n of a request that Acquire has admitted.
func (l *Limiter) Release(n int64) { l.For(nil).Release(n) }

// Used returns the total cost of the admitted requests.
func (l *Limiter) Used() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.used
}

const (
	// targetLatency is the highest acceptable latency of a write, well below the timeouts of
	// clients. A higher latency means that the disk is saturated, so fewer concurrent writes would
	// give the same throughput.
	targetLatency = time.Second
	// growthDivisor slows the growth of a limit that has been lowered before. It then grows by an
	// eighth of the cost of each request that finishes while others wait.
	growthDivisor = 8
)

func (l *Limiter) isHeldUp() bool { return l.IsHeldUp != nil && l.IsHeldUp() }

// Observe adapts the limit to the latency of a finished request of cost n, because the capacity of
// a disk is not known in advance. It uses additive increase and multiplicative decrease, like TCP
// (RFC 5681, section 3.1).
func (l *Limiter) Observe(n int64, began time.Time) {
	took := time.Since(began)
	if took <= targetLatency && l.limit.Load() == l.maxLimit {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	limit := l.limit.Load()
	switch {
	case took > targetLatency && l.isHeldUp():
	case took > targetLatency && began.After(l.reducedAt): // earlier requests ran under the old limit
		l.limit.Store(max(int64(float64(limit)*targetLatency.Seconds()/took.Seconds()), l.minCost))
		l.reducedAt = time.Now()
	case took <= targetLatency/2 && l.hasWaited:
		n = max(n, l.minCost)
		if !l.reducedAt.IsZero() {
			n = max(1, n/growthDivisor)
		}
		l.limit.Store(min(limit+n, l.maxLimit))
		l.hasWaited = len(l.queues) > 0
		l.admitWaiters()
	}
}
