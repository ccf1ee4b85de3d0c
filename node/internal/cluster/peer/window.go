package peer

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication"
)

const (
	// minLongLink is the round trip below which a link has a window of one. It is also the smallest delay that counts,
	// so it limits the rate of messages.
	minLongLink = 500 * time.Microsecond
	// The route has changed if all round trips in routePeriod exceed the shortest one by minRouteChange. Load and the
	// processing of a status exchange add less than that.
	routePeriod    = 30 * time.Second
	minRouteChange = 2 * time.Millisecond
	// delayLifetime is how long the delay counts without a new lookup. A node that sends no lookups while the window
	// is closed would otherwise never open it again.
	delayLifetime = time.Second
	// delayWeight is the number of lookups in the moving average of the delay.
	delayWeight = 16
	// minSamples is the number of round trips from which the shortest one stands for the link, even on a busy machine.
	minSamples = 4
	// windowBytes limits the batches that share a window. Larger ones are limited by bandwidth instead of latency.
	windowBytes = 256 << 10
)

// window decides how many small batches of one kind may be in flight to a peer.
//
// Waiting for a response makes the next batch larger, which saves CPU time, but it adds half a round trip to the
// average call. As in TCP Vegas, the shortest round trip stands for the link, and the delay on top of it for the
// queues in both nodes. The window is open while the link takes longer than the queues.
//
// The zero value is ready to use, and it is safe for concurrent use.
type window struct {
	mu sync.Mutex // guards the fields below
	// shortest is the minimum for the current route, and recent for the current period.
	shortest, recent time.Duration
	periodStart      time.Time
	delay            time.Duration
	lookedUpAt       time.Time
	samples          int
}

// observe records the round trip of a request that usually waits for no disk. Only lookups, which include prepare
// messages, measure the delay, because other requests take longer to process.
func (w *window) observe(took time.Duration, isLookup bool, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if now.Sub(w.periodStart) >= routePeriod {
		w.periodStart = now
		if w.recent > w.shortest+minRouteChange {
			w.shortest = w.recent
		}
		w.recent = took
	}
	w.samples++
	w.recent = min(w.recent, took)
	w.shortest = min(cmp.Or(w.shortest, took), took)
	if isLookup {
		delay := w.delayAt(now)
		sample := min(took-w.shortest, 4*w.shortest) // one lost packet must not close the window
		w.delay = delay + (sample-delay)/delayWeight
		w.lookedUpAt = now
	}
}

// delayAt returns the current delay. The caller must hold w.mu.
func (w *window) delayAt(now time.Time) time.Duration {
	if now.Sub(w.lookedUpAt) >= delayLifetime {
		return 0
	}
	return w.delay
}

// size returns the number of batches, which is at least one.
func (w *window) size(now time.Time) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	size := 2 * w.shortest / max(w.delayAt(now), minLongLink)
	return int(min(max(1, size), replication.MaxWindow))
}

// Window implements replication.Config.Window.
func (p *Client) Window(id string) int {
	l, err := p.linkTo(id)
	if err != nil {
		return 1
	}
	defer p.running.Done()
	return l.window.size(time.Now())
}

// roundTrip returns the shortest round trip, or 0 if there are too few samples.
func (w *window) roundTrip() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.samples < minSamples {
		return 0
	}
	return w.shortest
}

// ShortestRoundTrip implements replication.Config.RoundTrip.
func (p *Client) ShortestRoundTrip(id string) time.Duration {
	l, err := p.linkTo(id)
	if err != nil {
		return 0
	}
	defer p.running.Done()
	return l.window.roundTrip()
}

// observeRoundTrip records a request to node id that has just succeeded.
func (p *Client) observeRoundTrip(id string, began time.Time, isLookup bool) {
	if l, err := p.linkTo(id); err == nil {
		defer p.running.Done()
		now := time.Now()
		l.window.observe(now.Sub(began), isLookup, now)
	}
}

// fitsWindow reports whether the queue may be sent without waiting for the batches in flight. The caller must hold
// b.mu.
func (b *batcher[Q, A]) fitsWindow() bool {
	if b.window == nil || len(b.batches) >= b.window.size(time.Now()) {
		return false
	}
	bytes := b.queuedBytes
	for _, f := range b.batches {
		bytes += f.bytes
	}
	blocksQueue := func(f *batch[Q, A]) bool { return f.blocksQueue }
	return bytes <= windowBytes && !slices.ContainsFunc(b.batches, blocksQueue) && !b.markConflict()
}

// markConflict reports whether a batch in flight has an ordered key of a queued call, and sets its blocksQueue. The
// caller must hold b.mu.
func (b *batcher[Q, A]) markConflict() bool {
	if b.orderedKeys == nil {
		return false
	}
	queued := make(map[string]bool)
	add := func(key string) { queued[key] = true }
	for _, c := range b.queue {
		b.orderedKeys(c.req, add)
	}
	hasConflict := false
	check := func(key string) { hasConflict = hasConflict || queued[key] }
	for _, f := range b.batches {
		for _, c := range f.calls {
			b.orderedKeys(c.req, check)
		}
		if hasConflict {
			f.blocksQueue = true
			return true
		}
	}
	return false
}

// orderedKeys implements batcher.orderedKeys. The peer would publish no event for a write that a later one has
// overtaken. Heads have no events.
func (c writeCall) orderedKeys(visit func(key string)) {
	for i := range c.records {
		if key := c.records[i].Key; !replication.IsHeadKey(key) {
			visit(key)
		}
	}
}
