package coordinator

import (
	"context"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/wait"
)

// ConfirmCurrent returns those of this node's entries for which a majority has no newer record. It repairs
// nothing. The errors are those of Get.
func (c *Coordinator) ConfirmCurrent(ctx context.Context, entries []kv.Entry) (current []kv.Entry, _ error) {
	if err := c.enter(); err != nil {
		return nil, err
	}
	defer c.leave()
	known := make([]kv.KeyVersion, len(entries))
	for i, e := range entries {
		known[i].Key = e.Key
	}
	q, err := c.queryNewest(ctx, known)
	if err != nil {
		return nil, err
	}
	for i, e := range entries {
		if q.newest[i].Version.Compare(e.Version) <= 0 {
			current = append(current, e)
		}
	}
	return current, nil
}

// AwaitObserved waits until every write that a majority had acknowledged before the call has reached this
// node, which must have an Observer. It retries failed requests, and returns only errors of ctx.
func (c *Coordinator) AwaitObserved(ctx context.Context) error {
	for {
		if writes, _, _, err := c.gatherSeen(ctx); err == nil {
			return wait.Until(ctx, func() (bool, error) { return c.replica.HasObserved(writes), nil })
		}
		if err := wait.Sleep(ctx, kv.DefaultSilence/4); err != nil {
			return err
		}
	}
}

// CatchUp waits until this node has seen every write that a majority had acknowledged before the call. The errors
// are those of Backup.
func (c *Coordinator) CatchUp(ctx context.Context) error {
	if err := c.enter(); err != nil {
		return err
	}
	defer c.leave()
	_, err := c.awaitMembersWrites(ctx)
	return err
}
