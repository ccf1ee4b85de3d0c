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
	// lateAfter is after how long a batch without an answer no longer blocks others. It is as long
	// as coordinators wait for a silent node. If it were shorter, a slow node would get more
	// batches at a time. If it were longer, the first requests to a node that has returned would
	// wait longer for lost ones.
	lateAfter = replication.DefaultSilence
	// batchTimeout ends a batch. No reader or writer waits for a call for longer. Together with
	// lateAfter it limits the number of batches to a silent node: 11, or maxBatches times as many
	// if these are full.
	batchTimeout = replication.DefaultStragglerTimeout
	// batchCalls and batchBytes limit a batch to what a Store appends to its journal at once. A
	// batch has at least one call, whatever its size.
	batchCalls = 1024
	batchBytes = 1 << 20
	// maxBatches is how many batches are on their way to a node that answers. Only full ones are
	// sent beside others, so that sending one and syncing another overlap.
	maxBatches = 4
	// queueCalls is how many calls may wait for a node, besides the batches on their way. So many
	// take about as much memory as their values may.
	queueCalls = 16384
	// checkInterval is the time between two checks for late batches and expired calls.
	checkInterval = 50 * time.Millisecond
)

// batchLimits limits the calls in a batcher.
type batchLimits struct {
	calls, bytes int // of a batch with several calls
	width        int // number of batches on their way that are not late
	// maxBytes limits the size of all calls, queued or on their way. A call may have any size if it
	// is the only one in the queue.
	queueCalls, maxBytes int
}

// defaultLimits returns the limits of a batcher that combines calls.
func defaultLimits(held int64) batchLimits {
	return batchLimits{batchCalls, batchBytes, maxBatches, queueCalls, int(held)}
}

// errTooManyCalls is returned for calls to a node for which too many wait already. It wraps
// replication.ErrNotSent.
var errTooManyCalls = fmt.Errorf("%w: too many requests are queued for that node", replication.ErrNotSent)

// batcher sends calls of one kind to one node, in batches: the calls that arrive while a batch is
// on its way are sent together in the next one. If none is on its way, a call is sent at once;
// there is no timer to collect more. A batch that the node does not answer in time no longer blocks
// others, see lateAfter. Calls that exceed the limits are refused. A call also ends when it expires
// or its caller leaves, without effect on others:
//
//	start ──▶ queue ──▶ batch ──▶ answer
//	            │         │
//	            └─────────┴──▶ error, when it expires or its caller leaves
//
// All fields that mu does not guard are set before the first call. It is safe for concurrent use.
type batcher[Q, A any] struct {
	// send sends the calls of a batch together. It returns an answer for each, or an error for all,
	// and ends when ctx does. It owns the slice.
	send func(ctx context.Context, batch []Q) ([]A, error)
	// size returns the size of a call in bytes.
	size func(call Q) int
	batchLimits
	// newContext returns the context for sending a batch of the given size now.
	newContext func(bytes int) (context.Context, context.CancelFunc)
	// running counts the batches on their way. Callers of start keep it above zero.
	running *sync.WaitGroup

	mu          sync.Mutex          // guards the fields below, and those of calls and batches
	queue       []*queuedCall[Q, A] // oldest first; if some have not expired, a batch blocks them
	queuedBytes int                 // size of all calls in queue
	batches     []*batch[Q, A]      // those on their way
	lastAnswer  time.Time           // when a batch was last answered
	// checks runs check while there are calls. One timer serves all, because they rarely need it.
	checks   *time.Timer
	checking bool
}

// queuedCall is a call in a batcher.
type queuedCall[Q, A any] struct {
	batcher  *batcher[Q, A]
	question Q
	size     int
	until    time.Time      // when it expires; zero if it does not
	answer   func(A, error) // called once, without batcher.mu
	batch    *batch[Q, A]   // nil while it is queued
	ended    bool           // answer was called, or is about to be
}

// batch is a batch on its way.
type batch[Q, A any] struct {
	cancel  context.CancelFunc
	calls   []*queuedCall[Q, A]
	bytes   int
	callers int       // number of calls that have not ended
	due     time.Time // when it is late
	late    bool
}

// start sends a call, and calls answer once with the result, from any goroutine; before start
// returns if the call is refused. start does not block. until is when the call expires, or up to
// checkInterval later; zero if it does not. The error is that of send, errTooManyCalls,
// context.DeadlineExceeded, or that given to Leave. It wraps replication.ErrNotSent if the call was
// not sent.
func (b *batcher[Q, A]) start(question Q, until time.Time, answer func(A, error)) *queuedCall[Q, A] {
	c := &queuedCall[Q, A]{batcher: b, question: question, size: b.size(question), until: until, answer: answer}
	b.mu.Lock()
	refused := !b.hasRoom(c.size)
	if refused {
		c.ended = true
	} else {
		b.queue = append(b.queue, c)
		b.queuedBytes += c.size
		b.sendBatches()
		b.scheduleCheck()
	}
	b.mu.Unlock()
	if refused {
		answer(*new(A), errTooManyCalls)
	}
	return c
}

// hasRoom reports whether another call of size bytes may wait. The caller holds b.mu.
func (b *batcher[Q, A]) hasRoom(size int) bool {
	sent := 0
	for _, f := range b.batches {
		sent += f.bytes
	}
	alone := len(b.queue) == 0 && sent <= b.maxBytes
	return len(b.queue) < b.queueCalls && (alone || b.queuedBytes+sent+size <= b.maxBytes)
}

// sendBatches sends all batches that can be sent now. The caller holds b.mu.
func (b *batcher[Q, A]) sendBatches() {
	for len(b.queue) > 0 {
		blocking := 0
		for _, f := range b.batches {
			if !f.late && f.bytes <= b.bytes { // a larger one has a single call, and takes its time
				blocking++
			}
		}
		full := len(b.queue) >= b.calls || b.queuedBytes >= b.bytes
		if blocking >= b.width || blocking > 0 && !full {
			return
		}
		next := b.takeBatch(time.Now())
		if next.callers == 0 { // all have expired
			b.running.Go(b.check)
			return
		}
		ctx, cancel := b.newContext(next.bytes)
		next.cancel = cancel
		b.batches = append(b.batches, next)
		b.running.Go(func() { b.sendBatch(ctx, next) })
	}
}

// takeBatch removes the calls of the next batch from the queue. Expired ones stay there for check.
// The caller holds b.mu.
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
	next.due = now.Add(lateAfter + replication.More(next.bytes))
	b.queuedBytes -= next.bytes
	return next
}

// sendBatch sends a batch and delivers the answers.
func (b *batcher[Q, A]) sendBatch(ctx context.Context, f *batch[Q, A]) {
	defer f.cancel()
	questions := make([]Q, len(f.calls))
	for i, c := range f.calls {
		questions[i] = c.question
	}
	answers, err := b.send(ctx, questions)
	for i, c := range b.finishBatch(f, err) {
		switch {
		case c == nil:
		case err != nil:
			c.answer(*new(A), err)
		default:
			c.answer(answers[i], nil)
		}
	}
}

// finishBatch removes a batch and sends the next one. It returns the calls of the batch, with nil
// for those that have ended before.
func (b *batcher[Q, A]) finishBatch(f *batch[Q, A], err error) []*queuedCall[Q, A] {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, c := range f.calls {
		if c.ended {
			f.calls[i] = nil
		}
		c.ended = true
	}
	if _, refused := errors.AsType[*remoteError](err); err == nil || refused {
		b.lastAnswer = time.Now()
	}
	i := slices.Index(b.batches, f)
	b.batches = slices.Delete(b.batches, i, i+1)
	b.sendBatches()
	return f.calls
}

// Leave implements replication.Call.
func (c *queuedCall[Q, A]) Leave(why error) {
	c.batcher.mu.Lock()
	left := c.batcher.abandon(c)
	c.batcher.mu.Unlock()
	if left {
		c.fail(why)
	}
}

// abandon gives up a call, unless it has ended, and frees the memory of a queued one. When all
// calls of a late batch have ended, it cancels the batch. Before that it does not, because a new
// connection costs more than reading the answer. The caller holds b.mu, and must call fail after
// releasing it.
func (b *batcher[Q, A]) abandon(c *queuedCall[Q, A]) bool {
	if c.ended {
		return false
	}
	c.ended = true
	if f := c.batch; f != nil {
		f.callers--
		f.cancelUnused()
		return true
	}
	c.question = *new(Q)
	b.queuedBytes -= c.size
	// Mostly near the front, because calls that leave have waited longest.
	i := slices.Index(b.queue, c)
	b.queue = slices.Delete(b.queue, i, i+1)
	return true
}

// fail answers an abandoned call.
func (c *queuedCall[Q, A]) fail(why error) {
	if c.batch == nil {
		why = notSent(why)
	}
	c.answer(*new(A), why)
}

func notSent(err error) error { return fmt.Errorf("%w: %w", replication.ErrNotSent, err) }

func (f *batch[Q, A]) cancelUnused() {
	if f.late && f.callers == 0 {
		f.cancel()
	}
}

func (c *queuedCall[Q, A]) hasExpired(now time.Time) bool {
	return !c.until.IsZero() && !now.Before(c.until)
}

// scheduleCheck makes check run soon. The caller holds b.mu.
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

// check marks late batches, so that others can be sent, and ends expired calls.
func (b *batcher[Q, A]) check() {
	b.mu.Lock()
	now := time.Now()
	calls := slices.Clone(b.queue)
	for _, f := range b.batches {
		f.late = !now.Before(f.due)
		f.cancelUnused()
		calls = append(calls, f.calls...)
	}
	expired := slices.DeleteFunc(calls, func(c *queuedCall[Q, A]) bool { return !c.hasExpired(now) || !b.abandon(c) })
	b.sendBatches()
	if b.checking = false; len(b.batches) > 0 {
		b.scheduleCheck()
	}
	b.mu.Unlock()
	for _, c := range expired {
		c.fail(context.DeadlineExceeded)
	}
}

// activity returns the number of batches on their way, and when one was last answered.
func (b *batcher[Q, A]) activity() (flying int, heard time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.batches), b.lastAnswer
}
