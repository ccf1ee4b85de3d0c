package engine

import (
	"context"
	"slices"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

// A transaction with many cold files would soon be too long to leave its round, and would read the rest while all
// other clients wait. It is therefore preloaded: its own node reads all its known keys, once and outside the lane.
const (
	// A transaction is preloaded if it needs preloadFiles files, or files with preloadBytes in total.
	preloadFiles = 128
	preloadBytes = 16 << 20
	// preloadSlots is the number of values that all preloads of a node may have in memory.
	preloadSlots = 2
	// minOrderedKeys is the number of keys from which enough files are adjacent to be worth locating.
	minOrderedKeys = 1000
)

// needsPreload reports whether t has many known keys that are not in memory, and may wait for them.
func (t *Transaction) needsPreload(store replication.Store) bool {
	if t.Keys == nil || t.preloaded != nil || t.Sender == nil && !t.isRemote {
		return false
	}
	var files, bytes int64
	for _, key := range t.distinctKeys() {
		if _, isCached, _ := store.Cached(key); !isCached {
			meta, _ := store.Lookup(key) // zero without a readable record
			files++
			bytes += meta.Size
		}
	}
	return files >= preloadFiles || bytes >= preloadBytes
}

func (t *Transaction) distinctKeys() []string {
	return slices.Compact(slices.Sorted(slices.Values(t.Keys.KnownKeys())))
}

// needsPreload is Transaction.needsPreload, evaluated once per run.
func (tx *Tx) needsPreload() bool {
	if tx.preloadCheck == nil {
		tx.preloadCheck = new(tx.transaction.needsPreload(tx.cfg.Replica.Store))
	}
	return *tx.preloadCheck
}

// loadInDiskOrder loads the adjacent files of keys into the page cache, until the engine closes.
func (e *Engine) loadInDiskOrder(keys []string) {
	if len(keys) < minOrderedKeys {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { // ends with ctx
		select {
		case <-e.closing:
			cancel()
		case <-ctx.Done():
		}
	}()
	e.cfg.Preload(ctx, keys)
}

// preload reads the known keys of t. It continues if the client leaves, so that a retry finds the files cached.
func (e *Engine) preload(t *Transaction) {
	t.Portable = nil // the owner has not read the files
	t.preloaded = make(map[string]replication.Meta)
	bytes := 0
	all := t.distinctKeys()
	e.loadInDiskOrder(all)
	for keys := range slices.Chunk(all, preloadFiles) {
		e.cfg.Replica.Prefetcher.Load(keys, replication.RequestTimeout, false)
		for _, key := range keys {
			if sleep.IsClosed(e.closing) || t.ReadOnly && bytes > exclusiveReadLimit { // t will fail
				return
			}
			e.limits.preloads <- struct{}{}
			local, isReadable := e.store.LocalRecord(key)
			<-e.limits.preloads
			bytes += len(local.Value)
			if isReadable && len(local.Value) > 0 && !collection.IsPaged(local.ContentType) {
				t.preloaded[key] = local.Meta()
			}
		}
	}
}
