package coordinator

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
)

// AcknowledgedWrites returns a set that includes every write that a majority had acknowledged before
// the call. The errors are those of Backup.
func (c *Coordinator) AcknowledgedWrites(ctx context.Context) (*seen.Set, error) {
	if err := c.enter(); err != nil {
		return nil, err
	}
	defer c.leave()
	writes, _, _, err := c.gatherSeen(ctx)
	if err != nil {
		return nil, err
	}
	writes.Union(c.replica.Seen())
	return writes, nil
}

// AwaitCopies waits until need nodes have seen all writes or ctx is done, and returns the number of
// such nodes. Each of them has synced those writes, or newer records of their keys. Nodes outside the
// roster count too.
func (c *Coordinator) AwaitCopies(ctx context.Context, writes *seen.Set, need int) int {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var copies atomic.Int64
	var polls sync.WaitGroup
	for _, m := range c.replica.Members.View().Members {
		polls.Go(func() {
			err := wait.Until(ctx, func() (bool, error) { return c.hasSeen(ctx, m.ID, writes), nil })
			if err == nil && copies.Add(1) >= int64(need) {
				cancel()
			}
		})
	}
	<-ctx.Done()
	polls.Wait()
	return int(copies.Load())
}

// hasSeen reports whether a node is live and confirms that it has seen all writes.
func (c *Coordinator) hasSeen(ctx context.Context, id string, writes *seen.Set) bool {
	local := c.replica.Seen() // read first, because a peer omits its set if this node has the same one
	if c.sender.IsSelf(id) {
		return writes.Missing(local) == 0
	}
	if m, _ := c.replica.Members.View().Member(id); !m.Live {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, kv.DefaultSilence)
	defer cancel()
	got := c.fetchSeen(ctx, id)
	return got.Err == nil && writes.Missing(cmp.Or(got.Seen, local)) == 0
}
