package wait

import (
	"context"
	"sync/atomic"
	"time"
)

// Notifier wakes all goroutines that wait for a change. The zero Notifier is ready to use. It is
// safe for concurrent use.
type Notifier struct {
	next atomic.Pointer[chan struct{}] // nil while no goroutine waits
}

// Broadcast closes all channels that Wait has returned so far. Without waiters it costs one atomic
// load.
func (n *Notifier) Broadcast() {
	if c := n.next.Load(); c != nil && n.next.CompareAndSwap(c, nil) {
		close(*c)
	}
}

// Wait returns a channel that is closed by the next Broadcast.
func (n *Notifier) Wait() <-chan struct{} {
	fresh := make(chan struct{})
	for !n.next.CompareAndSwap(nil, &fresh) {
		if c := n.next.Load(); c != nil {
			return *c
		}
	}
	return fresh
}

// Signal wakes one goroutine. Create it with a capacity of one, so that a signal is not lost if it
// is sent before the goroutine waits.
type Signal chan struct{}

// Send signals s without blocking.
func (s Signal) Send() {
	select {
	case s <- struct{}{}:
	default: // a signal is already pending
	}
}

// Await blocks until s is signalled or d has elapsed. If ctx is done first, it returns the error of
// ctx.
func (s Signal) Await(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-s:
	case <-time.After(d):
	}
	return nil
}
