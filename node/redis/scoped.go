package redis

import (
	"context"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/redis/internal/executor"
	"github.com/protocol7/snakes/node/redis/internal/keyspace"
	"github.com/protocol7/snakes/replication"
)

// view is the data as the connections with one grant may use it. A session reaches keys only through
// its view. Each view has its own scan cursors.
//
// The types in this file do not embed what they wrap. A method that is added to one of the interfaces
// therefore does not compile until it has a rule here.
type view struct {
	keyspace  keyspace.Keyspace
	execution executor.Config
}

// scopedCoordinator is a coordinator that applies a policy.
type scopedCoordinator struct {
	policy *access.Policy
	all    coordinator
}

// Recall is the coordinator's Recall, restricted to the scope.
func (c scopedCoordinator) Recall(key string) (replication.Record, bool) {
	if c.policy.CheckRead(key) != nil {
		return replication.Record{}, false
	}
	return c.all.Recall(key)
}

// Get is the coordinator's Get, restricted to the scope.
func (c scopedCoordinator) Get(ctx context.Context, key string, level replication.Level) (replication.Record, replication.Receipt, error) {
	if err := c.policy.CheckRead(key); err != nil {
		return replication.Record{}, replication.Receipt{}, err
	}
	return c.all.Get(ctx, key, level)
}

// GetAll is the coordinator's GetAll, restricted to the scope.
func (c scopedCoordinator) GetAll(ctx context.Context, keys []string, level replication.Level) []replication.Result {
	return runPermitted(keys, c.policy.CheckRead, func(keys []string) []replication.Result { return c.all.GetAll(ctx, keys, level) })
}

// WriteAll is the coordinator's WriteAll, restricted to the scope.
func (c scopedCoordinator) WriteAll(ctx context.Context, records []replication.Record, level replication.Level) []replication.Result {
	var reserved access.Reservation
	defer func() { reserved.Release() }()
	admit := func(r replication.Record) error {
		if r.Deleted {
			return c.policy.CheckWrite(r.Key)
		}
		more, err := c.policy.Admit(r.Key, len(r.Value))
		reserved.Add(more)
		return err
	}
	return runPermitted(records, admit, func(records []replication.Record) []replication.Result { return c.all.WriteAll(ctx, records, level) })
}

// runPermitted calls run with the items that pass check, and returns one result for each of items.
func runPermitted[T any](items []T, check func(T) error, run func([]T) []replication.Result) []replication.Result {
	var results []replication.Result // nil as long as all items pass
	for i, item := range items {
		if err := check(item); err != nil {
			if results == nil {
				results = make([]replication.Result, len(items))
			}
			results[i].Err = err
		}
	}
	if results == nil {
		return run(items)
	}
	var permitted []T
	var positions []int
	for i, item := range items {
		if results[i].Err == nil {
			permitted = append(permitted, item)
			positions = append(positions, i)
		}
	}
	if len(permitted) > 0 {
		for i, result := range run(permitted) {
			results[positions[i]] = result
		}
	}
	return results
}

// Update is the coordinator's Update, restricted to the scope.
func (c scopedCoordinator) Update(ctx context.Context, key string, level replication.Level, change access.Change) (replication.Receipt, error) {
	return c.policy.Update(key, change, func(checked access.Change) (replication.Receipt, error) {
		return c.all.Update(ctx, key, level, checked)
	})
}

// Inspect is the coordinator's Inspect, restricted to the scope.
func (c scopedCoordinator) Inspect(ctx context.Context, key string) (replication.Inspection, error) {
	if err := c.policy.CheckRead(key); err != nil {
		return replication.Inspection{}, err
	}
	return c.all.Inspect(ctx, key)
}

// List returns no keys for a prefix outside the scope, as if a pattern matched nothing.
func (c scopedCoordinator) List(ctx context.Context, span replication.Span, level replication.Level) (_ replication.Listing, _ replication.Receipt, err error) {
	if span.Prefix, err = c.policy.Narrow(span.Prefix); err != nil {
		return replication.Listing{}, replication.Receipt{}, nil
	}
	return c.all.List(ctx, span, level)
}

// Flush is the coordinator's Flush, restricted to the scope.
func (c scopedCoordinator) Flush(ctx context.Context, prefix string, skip func(key string) bool, level replication.Level) (deleted int, err error) {
	if prefix, err = c.policy.NarrowWrite(prefix); err != nil {
		return 0, err
	}
	return c.all.Flush(ctx, prefix, skip, level)
}

// scopedStore is a localStore that applies a policy.
type scopedStore struct {
	policy *access.Policy
	all    localStore
}

// Lookup is the store's Lookup, restricted to the scope.
func (s scopedStore) Lookup(key string) (replication.Meta, error) {
	if err := s.policy.CheckRead(key); err != nil {
		return replication.Meta{}, err
	}
	return s.all.Lookup(key)
}

// Range is the store's Range, restricted to the scope.
func (s scopedStore) Range(span replication.Span) (_ replication.Stretch, err error) {
	if span.Prefix, err = s.policy.Narrow(span.Prefix); err != nil {
		return replication.Stretch{}, err
	}
	return s.all.Range(span)
}

// Usage is the store's Usage, restricted to the scope.
func (s scopedStore) Usage(prefix string) disk.Usage {
	prefix, err := s.policy.Narrow(prefix)
	if err != nil {
		return disk.Usage{}
	}
	return s.all.Usage(prefix)
}

// RandomKey is the store's RandomKey, restricted to the scope.
func (s scopedStore) RandomKey(prefix string) (key string, found bool) {
	prefix, err := s.policy.Narrow(prefix)
	if err != nil {
		return "", false
	}
	return s.all.RandomKey(prefix)
}
