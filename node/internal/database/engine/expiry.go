package engine

import (
	"cmp"
	"context"
	"slices"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// maxExpiryBatch limits the keys that one step of maintenance expires.
const maxExpiryBatch = 16 * sweepBatch

// expiryBacklog detects that clients create keys faster than expiry deletes them. Expiry then takes larger steps and
// does not pause. The age of the oldest expired key would not do, because it also grows during a mass expiry, whose
// pauses protect the clients.
type expiryBacklog struct {
	exists bool // the last step has left expired keys
	// fewest is the lowest number of keys in the database since the backlog has appeared, and growth is the number of
	// keys above that.
	fewest, growth int64
}

// nextBatch returns how many keys the next step may expire in a database with the given number of keys.
func (b *expiryBacklog) nextBatch(keys int64) int {
	if !b.exists || keys < b.fewest {
		b.fewest = keys
	}
	b.growth = keys - b.fewest
	return int(min(sweepBatch+b.growth, maxExpiryBatch))
}

// expire deletes a batch of expired values.
func (m *maintainer) expire(ctx context.Context, now replication.Instant) (hasMore bool, err error) {
	keys, hasMore := m.findExpired(now, m.backlog.nextBatch(m.head.Keys))
	m.backlog.exists = hasMore
	if len(keys) == 0 {
		return false, nil
	}
	var transactions []*Transaction
	for part := range slices.Chunk(keys, sweepBatch) { // a slow round can end between two of them
		transactions = append(transactions, &Transaction{hasWaited: true, Keys: KeyList(part), Run: func(tx *Tx) error {
			for _, key := range part {
				tx.GetToReplace(key) // deletes the value if it has expired
			}
			return nil
		}})
	}
	m.engine.Execute(ctx, m.lane.number, transactions)
	for _, t := range transactions {
		err = cmp.Or(err, t.Err)
	}
	return hasMore, err
}

// findExpired returns up to limit keys whose local records have expired.
func (m *maintainer) findExpired(now replication.Instant, limit int) (keys []string, hasMore bool) {
	h := m.head
	size := int64(0)
	hasMore = m.engine.expired.take(m.lane.number, func(key string) bool {
		meta, _ := m.lane.cfg.Replica.Store.Lookup(key) // zero without a readable record
		if h.State != head.Ready || !h.IsVisible(meta) || h.Entries[key] != nil || !now.CanExpire(meta.Ends) {
			return true
		}
		size += meta.Size
		if len(keys) == limit || len(keys) > 0 && size > MaxHeadBytes {
			return false
		}
		keys = append(keys, key)
		return true
	})
	return keys, hasMore && len(keys) > 0
}
