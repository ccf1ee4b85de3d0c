package coordinator

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/request"
	"github.com/protocol7/snakes/replication/internal/wait"
)

// flushBatch is the number of keys that Flush deletes in one batch. It is larger than deleteBatch, and
// the pauses are shorter, because a Redis client waits for the whole flush and may time out.
const flushBatch = 500

// Flush deletes every key that starts with prefix, except those for which skip returns true. skip
// may be nil. It returns the number of deleted keys, even with an error.
//
// level must be at least a majority. When Flush returns nil, every key is in the state that it would
// have if it had been deleted at some point during the call. Each delete is an ordinary Delete, so
// unlike DeletePrefix, Flush also removes a value that a client renews or increments in the meantime.
//
// Each batch of deletes is a step of the request, see kv.NextStep. The errors are those of List,
// Delete and NextStep, or that of ctx. Flush is safe for concurrent use.
func (c *Coordinator) Flush(
	ctx context.Context, prefix string, skip func(key string) bool, level quorum.Level,
) (deleted int, err error) {
	span := kv.Span{Prefix: prefix, Limit: kv.MaxSpan}
	if err := c.enterFor(request.OpDelete, span.Valid()); err != nil {
		return 0, err
	}
	defer c.leave()
	defer func() { c.stats.deletes.count(err) }()
	clients := c.newClientMeter()
	for {
		keys, next, err := c.keysToFlush(ctx, span)
		if err != nil {
			return deleted, fmt.Errorf("flush: %w", err)
		}
		if skip != nil {
			keys = slices.DeleteFunc(keys, skip)
		}
		for batch := range slices.Chunk(keys, flushBatch) {
			began := time.Now()
			n, err := c.deleteAll(ctx, batch, level)
			if deleted += n; err == nil && clients.busy() {
				// Leave a third of the time to other clients.
				err = wait.Sleep(ctx, min(time.Since(began)/2, deletePause))
			}
			if err != nil {
				return deleted, fmt.Errorf("flush: %w", err)
			}
		}
		span.After = next
		if next == "" {
			return deleted, nil
		}
	}
}

// keysToFlush returns the keys of span, except those for which a majority has the same tombstone. It also
// returns the key to continue after, which is empty after the last page.
func (c *Coordinator) keysToFlush(ctx context.Context, span kv.Span) (keys []string, next string, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // cancels the calls to replicas that were not needed
	q, err := c.queryRange(ctx, span, quorum.LevelQuorum, false)
	if err != nil {
		return nil, "", err
	}
	bound, more := q.completeUpTo()
	for e, unanimous := range q.merge(bound, more) {
		if !e.Deleted || !unanimous {
			keys = append(keys, e.Key)
		}
	}
	return keys, bound, nil
}

// deleteAll deletes distinct keys in one batch. It returns how many deletes succeeded, and the
// first error.
func (c *Coordinator) deleteAll(ctx context.Context, keys []string, level quorum.Level) (deleted int, err error) {
	ctx, err = kv.NextStep(ctx)
	if err != nil {
		return 0, err
	}
	tombstones := make([]kv.Record, len(keys))
	for i, key := range keys {
		tombstones[i] = kv.Record{Key: key, Deleted: true}
	}
	for _, result := range c.writeTogether(ctx, tombstones, level) {
		if result.Err == nil {
			deleted++
		} else if err == nil {
			err = result.Err
		}
	}
	return deleted, err
}
