package peer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication"
)

const (
	// overdueAfter is how long a batch may be in flight before it counts as overdue and stops blocking
	// later batches. It equals the time that coordinators wait for an unresponsive peer. A shorter
	// time would send more concurrent batches to a slow peer. A longer time would keep the first
	// requests to a recovered peer waiting behind lost batches.
	overdueAfter = replication.DefaultSilence
	// batchTimeout is the timeout of a batch. No read or write waits longer than this for a call.
	// Together with overdueAfter, it bounds the batches in flight to an unresponsive peer at 11, or
	// maxBatches times as many if they are full.
	batchTimeout = replication.DefaultStragglerTimeout
	// batchCalls and batchBytes limit a batch to the amount that a Store appends to its journal in
	// one write. A single call that exceeds batchBytes forms a batch by itself.
	batchCalls = 1024
	batchBytes = 1 << 20
	// maxBatches is the maximum number of batches in flight to a responsive peer, apart from the
	// window. Full batches are sent while another is in flight, so that the transfer of one overlaps
	// with the fsync of the previous one.
	maxBatches = 4
	// hugeCall is the size above which one call does not count towards batchLimits.maxBytes, so that it and the
	// small ones do not reject each other.
	hugeCall = maxBatches * batchBytes
	// queueCalls is the maximum number of queued calls per batcher, not counting those in flight.
	// At this length, the calls themselves use about as much memory as their values are allowed to.
	queueCalls = 16384
	// checkInterval is the interval between checks for overdue batches and expired calls.
	checkInterval = 50 * time.Millisecond
)

// batchLimits holds the limits of a batcher.
type batchLimits struct {
	calls      int // maximum number of calls in a batch
	bytes      int // maximum size of a batch that has more than one call
	width      int // maximum number of batches in flight, not counting overdue or oversized ones
	queueCalls int // maximum number of queued calls
	// maxBytes limits the total size of the calls that are queued or in flight. A call of any size
	// is accepted if the queue is empty and the batches in flight are within the limit.
	maxBytes int
}

// defaultLimits returns the limits of a batcher that combines calls.
func defaultLimits(maxBytes int64) batchLimits {
	return batchLimits{batchCalls, batchBytes, maxBatches, queueCalls, int(maxBytes)}
}

// batcher combines calls of one kind to one peer into batches. Q is the request type of a call, and
// A its response type.
//
// If no batch is in flight, a call is sent immediately; there is no timer that waits for more
// calls. Calls that arrive while a batch is in flight are queued and form the next batch, so
// batches grow with the load. On a long link, a window allows several small batches in flight.
//
// A batch that gets no response within overdueAfter stops blocking the
// queue. Calls that exceed the limits are rejected. A call can also expire or be abandoned by its
// caller, which does not affect the other calls:
//
//	start ──▶ queue ──▶ batch ──▶ response
//	            │         │
//	            └─────────┴──▶ error, if the call expires or is abandoned
//
// The fields above mu are set before the first call. A batcher is safe for concurrent use.
type batcher[Q, A any] struct {
	// send sends a batch and returns either one response per call or one error for all calls. It
	// must return when ctx is done. It owns the slice.
	send func(ctx context.Context, batch []Q) ([]A, error)
	// size returns the size of a call in bytes.
	size func(call Q) int
	// isNotice, if not nil, selects the idempotent calls whose responses nobody waits for. A batch of notices does
	// not block other calls. The next batch repeats them first, so that it cannot overtake them.
	isNotice func(call Q) bool
	// window, if not nil, lets small batches overtake each other, unless orderedKeys finds the same key in them.
	window      *window
	orderedKeys func(call Q, visit func(key string))
	batchLimits
	// newContext returns the context for a batch of the given size that is about to be sent.
	newContext func(bytes int) (context.Context, context.CancelFunc)
	// running counts the batches in flight. Callers of start hold a count for the duration of the
	// call, so that an Add cannot race with Wait.
	running *sync.WaitGroup

	mu           sync.Mutex          // guards the fields below, and those of calls and batches
	queue        []*queuedCall[Q, A] // oldest first; unexpired calls stay here only while blocked
	queuedBytes  int                 // size of all calls in queue
	batches      []*batch[Q, A]      // in flight
	lastResponse time.Time           // when the peer last responded to a batch
	// checks runs check periodically while batches are in flight. All calls share this timer,
	// because few of them expire.
	checks   *time.Timer
	checking bool // a check is scheduled
}

// queuedCall is a call in a batcher.
type queuedCall[Q, A any] struct {
	batcher  *batcher[Q, A]
	req      Q
	size     int
	deadline time.Time      // zero if the call does not expire
	callback func(A, error) // called exactly once, without holding batcher.mu
	batch    *batch[Q, A]   // nil while the call is queued
	done     bool           // the callback has been called, or is about to be
}

// batch is a batch in flight.
type batch[Q, A any] struct {
	cancel  context.CancelFunc
	calls   []*queuedCall[Q, A]
	bytes   int
	callers int       // number of calls that are not done
	due     time.Time // when the batch becomes overdue
	overdue bool
	// blocksQueue is set if a queued call must not overtake the batch through the window.
	blocksQueue bool
	// hasOnlyNotices is set if isNotice selects all calls. repeated has the notices that are sent before calls.
	hasOnlyNotices bool
	repeated       []Q
}

// start queues a call without blocking. The callback is called exactly once with the result, from
// any goroutine. If the call is rejected, that happens before start returns. The call expires at
// the deadline, or up to checkInterval later. A zero deadline means that it does not expire.
//
// The callback's error is the error of send, replication.ErrQueueFull, context.DeadlineExceeded, or the
// error passed to Cancel. It wraps replication.ErrNotSent if the call was never sent.
func (b *batcher[Q, A]) start(req Q, deadline time.Time, callback func(A, error)) *queuedCall[Q, A] {
	c := &queuedCall[Q, A]{batcher: b, req: req, size: b.size(req), deadline: deadline, callback: callback}
	b.mu.Lock()
	rejected := !b.hasRoom(c.size)
	if rejected {
		c.done = true
	} else {
		b.queue = append(b.queue, c)
		b.queuedBytes += c.size
		b.sendBatches()
		b.scheduleCheck()
	}
	b.mu.Unlock()
	if rejected {
		callback(*new(A), replication.ErrQueueFull)
	}
	return c
}

// hasRoom reports whether a call of size bytes fits in the queue. The caller must hold b.mu.
func (b *batcher[Q, A]) hasRoom(size int) bool {
	sent := 0
	for _, f := range b.batches {
		sent += f.bytes
	}
	alone := len(b.queue) == 0 && sent <= b.maxBytes
	excess := b.queuedBytes + sent + size - b.maxBytes
	return len(b.queue) < b.queueCalls && (alone || excess <= 0 || b.hasHugeCall(size, excess))
}

// hasHugeCall reports whether a new call of the given size, or one that the batcher has, exceeds hugeCall and has
// at least atLeast bytes. The caller must hold b.mu.
func (b *batcher[Q, A]) hasHugeCall(size, atLeast int) bool {
	atLeast = max(atLeast, hugeCall+1)
	isSent := func(f *batch[Q, A]) bool { return f.bytes >= atLeast }
	isQueued := func(c *queuedCall[Q, A]) bool { return c.size >= atLeast }
	return size >= atLeast || slices.ContainsFunc(b.batches, isSent) ||
		b.queuedBytes >= atLeast && slices.ContainsFunc(b.queue, isQueued)
}

// sendBatches sends as many batches as the limits allow. The caller must hold b.mu.
func (b *batcher[Q, A]) sendBatches() {
	for len(b.queue) > 0 {
		blocking := 0
		var notices []*queuedCall[Q, A]
		for _, f := range b.batches {
			switch {
			case f.overdue:
			case f.bytes > b.bytes: // a single large call is expected to be slow
			case f.hasOnlyNotices && f.bytes <= b.bytes/2 && len(notices) == 0 && !b.areNotices(b.queue):
				notices = append(notices, f.calls...)
			default:
				blocking++
			}
		}
		full := len(b.queue) >= b.calls || b.queuedBytes >= b.bytes
		if (blocking >= b.width || blocking > 0 && !full) && !b.fitsWindow() {
			return
		}
		next := b.takeBatch(time.Now())
		if next.callers == 0 { // all queued calls have expired
			b.running.Go(b.check)
			return
		}
		next.hasOnlyNotices = len(notices) == 0 && b.areNotices(next.calls)
		for _, c := range notices {
			next.repeated = append(next.repeated, c.req)
		}
		ctx, cancel := b.newContext(next.bytes)
		next.cancel = cancel
		b.batches = append(b.batches, next)
		b.running.Go(func() { b.sendBatch(ctx, next) })
	}
}

func (b *batcher[Q, A]) areNotices(calls []*queuedCall[Q, A]) bool {
	isOther := func(c *queuedCall[Q, A]) bool { return !b.isNotice(c.req) }
	return b.isNotice != nil && !slices.ContainsFunc(calls, isOther)
}

// takeBatch moves the oldest calls from the queue to a new batch. Expired calls stay in the queue
// until check fails them. The caller must hold b.mu.
func (b *batcher[Q, A]) takeBatch(now time.Time) *batch[Q, A] {
	next := &batch[Q, A]{calls: make([]*queuedCall[Q, A], 0, min(len(b.queue), b.calls))}
	full := false
	b.queue = slices.DeleteFunc(b.queue, func(c *queuedCall[Q, A]) bool {
		full = full || len(next.calls) == b.calls || len(next.calls) > 0 && next.bytes+c.size > b.bytes
		if full || c.hasExpired(now) {
			return false
		}
		c.batch = next
		next.calls = append(next.calls, c)
		next.bytes += c.size
		return true
	})
	next.callers = len(next.calls)
	next.due = now.Add(overdueAfter + replication.TransferTime(next.bytes))
	b.queuedBytes -= next.bytes
	return next
}

// sendBatch sends a batch and passes the results to the callbacks.
func (b *batcher[Q, A]) sendBatch(ctx context.Context, f *batch[Q, A]) {
	defer f.cancel()
	requests := append(make([]Q, 0, len(f.repeated)+len(f.calls)), f.repeated...)
	for _, c := range f.calls {
		requests = append(requests, c.req)
	}
	responses, err := b.send(ctx, requests)
	for i, c := range b.finishBatch(f, err) {
		switch {
		case c == nil:
		case err != nil:
			c.callback(*new(A), err)
		default:
			c.callback(responses[len(f.repeated)+i], nil)
		}
	}
}

// finishBatch removes a completed batch and sends the next one. It returns the calls of the batch,
// with nil in place of those that were already abandoned.
func (b *batcher[Q, A]) finishBatch(f *batch[Q, A], err error) []*queuedCall[Q, A] {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, c := range f.calls {
		if c.done {
			f.calls[i] = nil
		}
		c.done = true
	}
	if _, responded := errors.AsType[*remoteError](err); err == nil || responded {
		b.lastResponse = time.Now()
	}
	i := slices.Index(b.batches, f)
	b.batches = slices.Delete(b.batches, i, i+1)
	b.sendBatches()
	return f.calls
}

// Cancel implements replication.Call.
func (c *queuedCall[Q, A]) Cancel(cause error) {
	c.batcher.mu.Lock()
	abandoned := c.batcher.abandon(c)
	c.batcher.mu.Unlock()
	if abandoned {
		c.fail(cause)
	}
}

// abandon marks a call as done and, if it is still queued, removes it from the queue. It returns
// false if the call was already done. The caller must hold b.mu. If abandon returns true, the
// caller must call c.fail after releasing the lock.
func (b *batcher[Q, A]) abandon(c *queuedCall[Q, A]) bool {
	if c.done {
		return false
	}
	c.done = true
	if f := c.batch; f != nil {
		f.callers--
		f.cancelUnused()
		return true
	}
	c.req = *new(Q)
	b.queuedBytes -= c.size
	// The search is usually short, because the oldest calls are the first to be abandoned.
	i := slices.Index(b.queue, c)
	b.queue = slices.Delete(b.queue, i, i+1)
	return true
}

// fail passes an error to the callback of an abandoned call.
func (c *queuedCall[Q, A]) fail(cause error) {
	if c.batch == nil {
		cause = notSent(cause)
	}
	c.callback(*new(A), cause)
}

func notSent(err error) error { return fmt.Errorf("%w: %w", replication.ErrNotSent, err) }

// cancelUnused cancels a batch that is overdue and has no callers left. A batch that is not overdue keeps
// running even without callers, because cancelling it closes the connection, and reconnecting costs
// more than reading the response.
func (f *batch[Q, A]) cancelUnused() {
	if f.overdue && f.callers == 0 {
		f.cancel()
	}
}

func (c *queuedCall[Q, A]) hasExpired(now time.Time) bool {
	return !c.deadline.IsZero() && !now.Before(c.deadline)
}

// scheduleCheck schedules a check unless one is already scheduled. The caller must hold b.mu.
func (b *batcher[Q, A]) scheduleCheck() {
	switch {
	case b.checking:
	case b.checks == nil:
		b.checks = time.AfterFunc(checkInterval, b.check)
	default:
		b.checks.Reset(checkInterval)
	}
	b.checking = true
}

// check marks the overdue batches, sends the calls that they were blocking, and fails expired
// calls.
func (b *batcher[Q, A]) check() {
	b.mu.Lock()
	now := time.Now()
	calls := slices.Clone(b.queue)
	for _, f := range b.batches {
		f.overdue = !now.Before(f.due)
		f.cancelUnused()
		calls = append(calls, f.calls...)
	}
	expired := slices.DeleteFunc(calls, func(c *queuedCall[Q, A]) bool {
		return !c.hasExpired(now) || !b.abandon(c)
	})
	b.sendBatches()
	b.checking = false
	if len(b.batches) > 0 {
		b.scheduleCheck()
	}
	b.mu.Unlock()
	for _, c := range expired {
		c.fail(context.DeadlineExceeded)
	}
}

// activity returns the number of batches in flight and the time of the last response.
func (b *batcher[Q, A]) activity() (inFlight int, lastResponse time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.batches), b.lastResponse
}
