package joincheck

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication/seen"
)

// unusedState exists while the only writes in the data directory have created empty databases. The data alone cannot
// show that, because tombstones are purged.
const unusedState = "unused"

// Usage caches whether the data is unused, because the membership checks that for each of its snapshots.
type Usage struct {
	store    *disk.Store
	isUnused atomic.Bool
	checked  atomic.Uint64 // the write count for which isUnused holds
}

// HasOnlyOwnWrites implements membership.Config.HasOnlyOwnWrites.
func (u *Usage) HasOnlyOwnWrites() bool {
	if !u.isUnused.Load() {
		return false
	}
	count := u.WriteCount()
	if count != u.checked.Load() && !store.HasOnlyEmptyHeads(u.store) {
		u.isUnused.Store(false)
		return false
	}
	u.checked.Store(count)
	return true
}

// hasClientWrites reports whether the data has seen a write other than the creation of an empty database.
func (u *Usage) hasClientWrites() bool { return u.WriteCount() > 0 && !u.HasOnlyOwnWrites() }

// LoadUsage saves unusedState on an empty node, and loads it on any other.
func LoadUsage(store *disk.Store) (*Usage, error) {
	u := &Usage{store: store}
	_, err := u.store.LoadState(unusedState)
	isSaved := err == nil
	if !isSaved && u.WriteCount() == 0 {
		if err := u.store.SaveState(unusedState, nil); err != nil {
			return nil, err
		}
		isSaved = true
	}
	u.isUnused.Store(isSaved)
	return u, nil
}

// AwaitFirstUse removes unusedState once a client has written, long before the traces of that write can be purged.
func (u *Usage) AwaitFirstUse(ctx context.Context) {
	if _, err := u.store.LoadState(unusedState); err != nil {
		return
	}
	for sleep.For(ctx, time.Second) == nil {
		if !u.HasOnlyOwnWrites() && u.store.RemoveState(unusedState) == nil { // otherwise the next round retries
			return
		}
	}
}

// WriteCount returns the number of writes that the data of this node has seen.
func (u *Usage) WriteCount() uint64 { return u.store.Seen().Missing(new(seen.Set)) }
