package coordinator

import (
	"context"

	"github.com/protocol7/snakes/replication/internal/kv"
)

// DeleteVersions deletes the values with the given versions, and returns their number. It keeps the keys that
// have been written since, in the same way as DeletePrefix. The keys must be distinct, and must not belong to
// a database.
//
// The errors are those of Get, and a *QuorumError if the tombstones did not reach a majority. DeleteVersions
// is safe for concurrent use.
func (c *Coordinator) DeleteVersions(ctx context.Context, entries []kv.Entry) (deleted int, _ error) {
	current, err := c.ConfirmCurrent(ctx, entries)
	if err != nil || len(current) == 0 {
		return 0, err
	}
	if err := c.enter(); err != nil {
		return 0, err
	}
	defer c.leave()
	tombstones := make([]kv.Record, len(current))
	for i, e := range current {
		tombstones[i] = c.replica.TombstoneAfter(e.Key, e.Version)
	}
	if err := c.writeTombstones(ctx, tombstones); err != nil {
		return 0, err
	}
	return c.countDeleted(tombstones), nil
}
