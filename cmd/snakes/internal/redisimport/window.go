package redisimport

import (
	"context"
	"sync"
	"time"
)

const (
	// minWindow and maxWindow bound the keys that are being written.
	minWindow = 256
	maxWindow = 4096
	// maxQueueing is how much longer than the fastest write a write may take before the window shrinks. Nodes
	// reject a request that has waited for a second, whichever client has caused that.
	maxQueueing = 250 * time.Millisecond
)

// window limits the keys in flight, so that a copy uses the capacity of the target without filling its queues.
// Like TCP Vegas, it treats a rising latency as congestion. One goroutine may call acquire, and any may release.
type window struct {
	wake chan struct{}

	mu        sync.Mutex // guards the fields below
	size      int
	used      int
	fastest   time.Duration // 0 before the first write
	reducedAt time.Time
}

func newWindow() *window { return &window{wake: make(chan struct{}, 1), size: minWindow} }

// batchSize returns how many keys to write together. Large batches cost the nodes less, but several must fit.
func (w *window) batchSize() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return min(max(w.size/2, minWindow/2), batchKeys)
}

// acquire waits until there is room for more keys.
func (w *window) acquire(ctx context.Context, keys int) error {
	for !w.tryAcquire(keys) {
		select {
		case <-w.wake:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

func (w *window) tryAcquire(keys int) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	fits := w.used == 0 || w.used+keys <= w.size
	if fits {
		w.used += keys
	}
	return fits
}

// release adapts the size to a write that began at the given time and has just finished.
func (w *window) release(keys int, began time.Time) {
	took := time.Since(began)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.fastest == 0 || took < w.fastest {
		w.fastest = took
	}
	switch queueing := took - w.fastest; {
	case queueing > maxQueueing && began.After(w.reducedAt): // earlier writes had the larger window
		w.size = max(minWindow, w.size*2/3)
		w.reducedAt = time.Now()
	case queueing < maxQueueing/2 && 2*w.used > w.size:
		w.size = min(maxWindow, w.size+(keys+1)/2)
	}
	w.used -= keys
	select {
	case w.wake <- struct{}{}:
	default:
	}
}
