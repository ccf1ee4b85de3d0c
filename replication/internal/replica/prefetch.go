package replica

import (
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/protocol7/snakes/replication/internal/kv"
)

const (
	// PrefetchBatch is the number of keys that a backup or a pull passes to Prefetcher.Load at a time.
	PrefetchBatch = 128
	// readsPerLoad is the number of concurrent reads of one caller, and readSlots that of the node. A network volume
	// needs a few to reach its rate. More would only fill its queue, in which the syncs of the journal wait too.
	readsPerLoad = 8
	readSlots    = 16
	// A read takes a further slot for each slotBytes of its value, which limits the memory of all reads.
	slotBytes = 1 << 20
	// maxLoadedValue is the size above which Load skips a value. The store may not cache it, and would read it twice.
	maxLoadedValue = 128 << 10
	// A Prefetcher forgets its reads after maxRecentAge, or when it has maxRecentReads.
	maxRecentAge   = 10 * time.Second
	maxRecentReads = 1 << 13
)

// Prefetcher reads files in the background, so that a later Store.Get finds them in the cache of the store or of the
// kernel. It keeps no values and reports no errors. It is safe for concurrent use.
type Prefetcher struct {
	store kv.Store
	slots *semaphore.Weighted
	seed  maphash.Seed

	mu sync.Mutex // guards the fields below
	// recent holds reads by the hashes of their keys. It includes finished ones, because the store cannot cache
	// every record.
	recent    map[uint64]*FileRead
	clearedAt time.Time
}

// FileRead is a read that a Prefetcher has started.
type FileRead struct {
	// Done is closed when the read has finished, or has waited for the disk for DefaultSilence. The time for which
	// it yields to the warm-up does not count.
	Done       chan struct{}
	isRunning  atomic.Bool
	isYielding atomic.Bool // set until the warm-up has let the read start
}

// IsStuck reports whether the disk has still not responded. Done must be closed.
func (r *FileRead) IsStuck() bool { return r.isRunning.Load() }

func newPrefetcher(store kv.Store) *Prefetcher {
	return &Prefetcher{store: store, slots: semaphore.NewWeighted(readSlots), seed: maphash.MakeSeed()}
}

// Load reads the small records of keys that are not in memory. It waits for at most limit. mayYield is as for
// Start.
func (p *Prefetcher) Load(keys []string, limit time.Duration, mayYield bool) {
	var timeout <-chan time.Time
	var running []*FileRead
	for {
		for ; len(keys) > 0 && len(running) < readsPerLoad; keys = keys[1:] {
			if _, isCached, _ := p.store.Cached(keys[0]); !isCached && p.size(keys[0]) <= maxLoadedValue {
				running = append(running, p.Start(keys[0], mayYield))
			}
		}
		if len(running) == 0 {
			return
		}
		if timeout == nil {
			timeout = time.After(limit)
		}
		select {
		case <-running[0].Done:
			running = running[1:]
		case <-timeout:
			return
		}
	}
}

// loadBatches is Load for a full copy. Keys in disk order share requests, and it then blocks while the disk hangs.
func (p *Prefetcher) loadBatches(keys []string, isDiskOrder bool) {
	if !isDiskOrder {
		p.Load(keys, kv.DefaultSilence, false)
		return
	}
	for batch := range slices.Chunk(keys, PrefetchBatch) {
		p.store.(kv.OrderedStore).ReadAdjacent(batch)
		p.Load(batch, kv.DefaultSilence, false)
	}
}

func (p *Prefetcher) size(key string) int64 {
	meta, _ := p.store.Lookup(key) // zero without a readable record
	return meta.Size
}

// Start starts to read the file of key, or returns a recent read of that file. With mayYield, which is for
// clients that write nothing, the warm-up of the store may delay the read.
func (p *Prefetcher) Start(key string, mayYield bool) *FileRead {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.recent) >= maxRecentReads || time.Since(p.clearedAt) > maxRecentAge {
		p.recent = make(map[uint64]*FileRead)
		p.clearedAt = time.Now()
	}
	hash := maphash.String(p.seed, key)
	// A write must not wait behind the warm-up just because another client is reading its key.
	if r := p.recent[hash]; r == nil || !mayYield && r.isYielding.Load() {
		p.recent[hash] = &FileRead{Done: make(chan struct{})}
		p.recent[hash].isYielding.Store(mayYield)
		go p.read(key, p.recent[hash], mayYield) // ends when the disk responds
	}
	return p.recent[hash]
}

func (p *Prefetcher) read(key string, r *FileRead, mayYield bool) {
	done := func() {}
	if store, ok := p.store.(kv.WarmingStore); ok && mayYield {
		done = store.YieldToWarmUp()
	}
	r.isYielding.Store(false)
	slots := min(1+p.size(key)/slotBytes, readSlots-readsPerLoad)
	_ = p.slots.Acquire(context.Background(), slots) // fails only with its context
	finish := func() {
		p.slots.Release(slots)
		done()
		close(r.Done)
	}
	timeout := time.AfterFunc(kv.DefaultSilence, finish)
	if !errors.Is(p.store.Writable(), kv.ErrDiskHangs) {
		r.isRunning.Store(true)
		_, _ = p.store.Get(key) // the caller's own read reports errors
		r.isRunning.Store(false)
	}
	if timeout.Stop() {
		finish()
	}
}
