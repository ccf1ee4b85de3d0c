package replica

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
)

const (
	// maxStagedValue is the size above which writing a value and reading it again saves too little, because network
	// volumes also limit the bandwidth.
	maxStagedValue = 8 << 10
	// defaultStagingBytes is the default of Config.StagingBytes.
	defaultStagingBytes = 128 << 20
	// stagedKeyBytes is the memory for a staged key, apart from its text.
	stagedKeyBytes = 64
	// stagedRunBytes of values are sorted by key at a time. The reader of the snapshot then advances through each such
	// run sequentially, so the kernel reads ahead.
	stagedRunBytes = 4 << 20
	// runCacheBytes is the page cache that one run needs for that read-ahead. With less, the kernel evicts those
	// pages before they are used, and the repeated reads saturate the disk.
	runCacheBytes = 256 << 10
	// stagedWriteBytes is the size of one write to the file, for which commits may have to wait.
	stagedWriteBytes = 512 << 10
	// stagingWait is how long the reader leaves the disk to staging before each batch. It must keep sending some
	// records, because proxies close idle connections.
	stagingWait = time.Second
)

// staging copies small values to a temporary file in disk order, so that a snapshot can be read in key order with few
// disk requests. It is only a cache: a value that it lacks, for whatever reason, is read from the store.
type staging struct {
	keys []string // sorted
	seed maphash.Seed
	done chan struct{}

	mu     sync.Mutex    // guards the fields below
	staged []stagedValue // for each key; nil while there is no file
	values spool
}

type stagedValue struct {
	at       spooled
	metaHash uint64 // identifies the record; 0 if it is not staged
}

// Stage starts to stage the values of entries, which must be in key order, unless another snapshot is staging. The
// reader must call stop when it has finished.
func (s *Snapshot) Stage(ctx context.Context, entries iter.Seq2[kv.Entry, error]) (stop func()) {
	r := s.replica
	store, isOrdered := r.Store.(kv.OrderedStore)
	if !isOrdered || !r.isStaging.CompareAndSwap(false, true) {
		return func() {}
	}
	g := &staging{seed: maphash.MakeSeed(), done: make(chan struct{})}
	var size, memory int64
	for e, err := range entries {
		cache := size / (stagedRunBytes / runCacheBytes)
		if err != nil || max(memory, cache) >= r.stagingBytes { // the reader gets the same error
			break
		}
		if !e.Deleted && e.Size <= maxStagedValue {
			g.keys = append(g.keys, e.Key)
			size += e.Size + recordOverhead
			memory += int64(len(e.Key)) + stagedKeyBytes
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	s.staging = g
	go func() { // ends after stop, once the disk responds
		defer r.isStaging.Store(false)
		if err := g.fill(ctx, r, store, size); err != nil && ctx.Err() == nil {
			r.logger.Info("backup reads files in key order, which is slower", "reason", err)
		}
		close(g.done)
		<-ctx.Done()
		g.mu.Lock()
		defer g.mu.Unlock()
		g.discard()
	}()
	return cancel
}

func (g *staging) fill(ctx context.Context, r *Replica, store kv.OrderedStore, size int64) error {
	if len(g.keys) < minOrderedKeys {
		return nil
	}
	order := store.DiskOrder(ctx, g.keys)
	if order == nil {
		return nil
	}
	file, err := store.CreateStaging(size)
	if err != nil {
		return err
	}
	g.mu.Lock()
	g.staged = make([]stagedValue, len(g.keys))
	g.values = spool{store: r.Store, file: file, bufferBytes: stagedWriteBytes}
	g.mu.Unlock()
	for len(order) > 0 && err == nil {
		run := make(map[int32]kv.Record)
		for bytes := 0; len(order) > 0 && bytes < stagedRunBytes && ctx.Err() == nil; {
			keys := make([]string, min(len(order), PrefetchBatch))
			for i := range keys {
				keys[i] = g.keys[order[i]]
			}
			r.Prefetcher.loadBatches(keys, true)
			for i, key := range keys {
				if record, err := r.Store.Get(key); err == nil && len(record.Value) <= maxStagedValue {
					run[order[i]] = record
					bytes += len(key) + len(record.Value) + 4*recordOverhead
				}
			}
			order = order[len(keys):]
		}
		err = cmp.Or(g.add(run), ctx.Err())
	}
	return err
}

// add stages records, which are given by the indexes of their keys.
func (g *staging) add(run map[int32]kv.Record) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.staged == nil {
		return errors.New("the staging file is unreadable")
	}
	for _, i := range slices.Sorted(maps.Keys(run)) {
		at, err := g.values.add(run[i])
		if err != nil {
			g.discard()
			return err
		}
		g.staged[i] = stagedValue{at, maphash.Comparable(g.seed, run[i].Meta())}
	}
	return nil
}

// discard removes the file. The caller holds g.mu.
func (g *staging) discard() {
	g.staged = nil
	g.values.close()
}

// find returns the staged value of key, or the zero value. The caller holds g.mu.
func (g *staging) find(key string) stagedValue {
	if i, found := slices.BinarySearch(g.keys[:len(g.staged)], key); found {
		return g.staged[i]
	}
	return stagedValue{}
}

// get returns the current record of key in store, if that is staged. g may be nil.
func (g *staging) get(store kv.Store, key string) (_ kv.Record, isStaged bool) {
	if g == nil {
		return kv.Record{}, false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.find(key)
	if v.metaHash == 0 {
		return kv.Record{}, false
	}
	meta, err := store.Lookup(key)
	if err != nil || meta.Deleted || v.metaHash != maphash.Comparable(g.seed, meta) {
		return kv.Record{}, false
	}
	record := kv.Record{Key: key, Version: meta.Version, Ends: meta.Ends}
	if record.ContentType, record.Value, err = g.values.read(v.at, meta.Size); err != nil {
		g.discard()
	}
	return record, err == nil
}

// Prefetch prepares for reading the records of keys, which it may modify.
func (s *Snapshot) Prefetch(keys []string) {
	if g := s.staging; g != nil {
		select {
		case <-g.done:
		case <-time.After(stagingWait):
		}
		g.mu.Lock()
		keys = slices.DeleteFunc(keys, func(key string) bool { return g.find(key).metaHash != 0 })
		g.mu.Unlock()
	}
	s.replica.Prefetcher.Load(keys, kv.DefaultSilence, false)
}
