package backpressure

import (
	"context"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

// uploads is the state of a limiter's unfinished Uploads.
type uploads struct {
	pooled  int64         // what all of them hold or are acquiring, except the leader
	leader  *Upload       // or nil
	changed chan struct{} // closed when an upload leaves the pool or finishes; nil if none waits for that
}

// Upload acquires the memory for a body of unknown length as the body arrives. It is not safe for concurrent use.
//
// Uploads could fill a limiter and then all wait for each other. They therefore share a pool of half the limiter.
// The first one that does not fit into the pool becomes the leader, and never waits for the pool. Any other one
// waits until it fits or the leader has finished.
type Upload struct {
	Share Share
	// Held is the amount that the caller must release to Share.
	Held int64

	pooled int64
}

// Grow acquires n more. Its errors are those of [Share.Acquire].
func (u *Upload) Grow(ctx context.Context, n int64) error {
	timeout := time.After(MaxWait)
	for changed := u.tryClaim(n); changed != nil; changed = u.tryClaim(n) {
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout:
			return errkind.ErrOverloaded
		}
	}
	holds := u.Held
	if u.pooled == 0 { // the leader counts the pool as its own, because those uploads may be waiting for it
		holds += u.Share.poolSize()
	}
	err := u.Share.Extend(ctx, holds, n)
	if err == nil {
		u.Held += n
	}
	return err
}

// Finish must be called when the body is complete or has failed. It releases no memory.
func (u *Upload) Finish() {
	u.Share.mu.Lock()
	defer u.Share.mu.Unlock()
	if u.Share.uploads.leader == u {
		u.Share.uploads.leader = nil
	}
	u.leavePool()
}

// tryClaim returns nil if u may acquire n more, and otherwise a channel that is closed when that may have changed.
func (u *Upload) tryClaim(n int64) <-chan struct{} {
	u.Share.mu.Lock()
	defer u.Share.mu.Unlock()
	switch all := &u.Share.uploads; {
	case all.leader == u:
	case all.pooled+n <= u.Share.poolSize():
		all.pooled += n
		u.pooled += n
	case all.leader == nil:
		all.leader = u
		u.leavePool()
	default:
		if all.changed == nil {
			all.changed = make(chan struct{})
		}
		return all.changed
	}
	return nil
}

// leavePool wakes the waiting uploads. The caller holds the limiter's mutex.
func (u *Upload) leavePool() {
	all := &u.Share.uploads
	all.pooled -= u.pooled
	u.pooled = 0
	if all.changed != nil {
		close(all.changed)
		all.changed = nil
	}
}

func (l *Limiter) poolSize() int64 { return l.maxLimit / 2 }
