package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
)

// everywherePause is the time between two comparisons of the seen sets.
const everywherePause = 50 * time.Millisecond

// AwaitEverywhere waits until every member, learner and replica has seen each write that any of them had seen before
// the call. That includes the writes at level one, and all their conflicts have then been detected. The error wraps
// ErrClosed, or ErrBehind if a node has not responded or caught up within DefaultTimeout.
func (c *Coordinator) AwaitEverywhere(ctx context.Context) error {
	if err := c.enter(); err != nil {
		return err
	}
	defer c.leave()
	ctx, cancel := context.WithTimeout(ctx, kv.DefaultTimeout)
	defer cancel()
	view := c.replica.Members.View()
	target := new(seen.Set)
	sets, err := c.fetchEachSeen(ctx, view)
	for i := 0; err == nil && i < len(sets); i++ {
		target.Union(sets[i])
	}
	for i := 0; err == nil && i < len(sets); {
		switch {
		case target.Missing(sets[i]) == 0:
			i++
		case wait.Sleep(ctx, everywherePause) != nil:
			err = fmt.Errorf("%w: %s has not caught up", kv.ErrBehind, view.Members[i].Name)
		default:
			sets, err = c.fetchEachSeen(ctx, view)
		}
	}
	return err
}

// fetchEachSeen returns the seen sets of view.Members. A peer omits its set if it equals that of this node, which
// grows meanwhile. Its element is then a subset, and this node's element a superset.
func (c *Coordinator) fetchEachSeen(ctx context.Context, view *quorum.View) ([]*seen.Set, error) {
	sets := make([]*seen.Set, len(view.Members))
	before := c.replica.Seen()
	var calls errgroup.Group
	for i, m := range view.Members {
		if m.ID == view.Self {
			defer func() { sets[i] = c.replica.Seen() }()
			continue
		}
		calls.Go(func() error {
			got := c.fetchSeen(ctx, m.ID)
			if got.Err != nil {
				return fmt.Errorf("%w: %s has not reported its writes", kv.ErrBehind, m.Name)
			}
			sets[i] = cmp.Or(got.Seen, before)
			return nil
		})
	}
	return sets, calls.Wait()
}
