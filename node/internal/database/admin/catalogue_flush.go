package admin

import (
	"context"
	"errors"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// Flush deletes the keys of a database that start with prefix, or those of all databases if prefix is empty. It
// returns their number, even with an error. It creates no database, and never deletes plain keys.
func (c *Catalogue) Flush(ctx context.Context, prefix string) (deleted int, _ error) {
	numbers, err := c.findFlushable(ctx, prefix)
	if err != nil {
		return 0, store.WithoutEffect(err)
	}
	isWhole := prefix == "" || prefix == head.Prefix(dbnumber.Of(prefix))
	counts, err := engine.VisitAll(numbers, func(number int) (n int, err error) {
		if ctx.Err() != nil {
			return 0, ctx.Err()
		}
		if isWhole {
			n, err = c.flushWhole(ctx, number)
		} else {
			n, err = c.engine.FlushPrefix(ctx, number, prefix)
		}
		if errors.Is(err, errkind.ErrNoResource) { // a database that has just been dropped is empty
			return n, nil
		}
		return n, err
	})
	for _, count := range counts {
		deleted += count
	}
	return deleted, err
}

// findFlushable returns the databases that Flush must empty. It asks a majority, because this node may have missed
// their creation.
func (c *Catalogue) findFlushable(ctx context.Context, prefix string) ([]int, error) {
	if prefix == "" {
		all, err := c.List(ctx)
		if err != nil {
			return nil, err
		}
		return chooseFlushable(all)
	}
	number := dbnumber.Of(prefix)
	if number == head.None {
		return nil, nil
	}
	info, err := c.Info(ctx, number)
	if err != nil {
		return nil, err
	}
	return chooseFlushable([]Info{info})
}

// chooseFlushable returns the databases that can have keys. It fails if any of them cannot be flushed yet, so that the
// client can retry the whole command. A database that is being created does not exist yet, and any keys under its
// prefix are still plain keys.
func chooseFlushable(all []Info) (numbers []int, _ error) {
	for _, info := range all {
		switch info.State {
		case head.Ready, head.Unreadable:
			numbers = append(numbers, info.Number)
		case head.Converting, head.Restoring:
			return nil, store.NotReadyError(info.Number, info.State)
		}
	}
	return numbers, nil
}

// flushWhole deletes all keys of a database atomically.
func (c *Catalogue) flushWhole(ctx context.Context, number int) (deleted int, _ error) {
	flush := func() error {
		step, err := replication.NextStep(ctx)
		if err != nil {
			return err
		}
		return c.engine.Do(step, number, func(tx *engine.Tx) error {
			deleted = int(tx.Len())
			tx.Flush()
			return nil
		})
	}
	err := flush()
	if c.store.IsLostHead(err) {
		if _, err = c.recovery.ensureHead(ctx, number); err == nil {
			err = flush()
		}
	}
	if err != nil {
		return 0, err
	}
	// Clients expect the space to be free and the counts to be right afterwards, but they time out on a large
	// database. The keys are gone either way, and maintenance finishes the sweep. The wait also keeps the sweeps of all
	// databases from running at the same time.
	ctx, cancel := context.WithTimeout(ctx, engine.TakeoverTime)
	defer cancel()
	_ = c.engine.AwaitSweep(ctx, number)
	return deleted, nil
}
