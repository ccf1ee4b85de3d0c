package coordinator

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/wait"
)

// minRetryPause is the shortest pause before a retry. The pause grows to a quarter of the elapsed
// time, because each retry of a write sends the value again.
const minRetryPause = 5 * time.Millisecond

// transientRetry decides whether to retry a request after a transient failure. The zero value is
// ready to use. There are two such failures:
//
//   - A roster change briefly leaves too few replicas. A new member must first pull the latest
//     writes, and a leaving member rejects writes while the others agree on the new roster.
//   - A read skips read repair because the wall clock has jumped past its deadline, so the replies
//     may be stale. The retry queries the replicas again.
//
// A request is retried for at most DefaultSilence.
type transientRetry struct{ since time.Time }

// shouldRetry reports whether a request that failed with err should be retried, and pauses before
// it returns true. began is when the request was first sent, or zero if it was not sent.
func (t *transientRetry) shouldRetry(ctx context.Context, c *Coordinator, began time.Time, err error) bool {
	missed, ok := errors.AsType[*kv.QuorumError](err)
	if !ok || missed.Err != nil || !c.isTransient(missed) {
		return false
	}
	t.since = cmp.Or(t.since, began, time.Now())
	took := time.Since(t.since)
	return took < kv.DefaultSilence && wait.Sleep(ctx, max(minRetryPause, min(took/4, kv.DefaultSilence-took))) == nil
}

// isTransient reports whether the roster has just changed, a member rejected the request because it
// is shutting down or leaving, or a read was too late to repair a replica.
func (c *Coordinator) isTransient(missed *kv.QuorumError) bool {
	since := c.replica.Members.View().Since
	return !since.IsZero() && time.Since(since) < kv.DefaultSilence ||
		slices.ContainsFunc(missed.Causes, func(by kv.Cause) bool {
			return errors.Is(by.Err, kv.ErrClosed) || errors.Is(by.Err, kv.ErrRepairTooLate)
		})
}
