package disk

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/disk/internal/extent"
	"github.com/protocol7/snakes/disk/internal/volume"
)

const (
	// inodeCacheBytes is the memory that the kernel needs for the inode and the name of a cached file.
	inodeCacheBytes = 1500
	// warmSampleKeys is the number of keys from which Open estimates which files are the newest.
	warmSampleKeys = 2048
	// maxLoadRequests limits the disk requests that one call of extent.LoadRuns has in flight.
	maxLoadRequests = 16
	// Once overloadReads reads are waiting, only yieldingReads of them use the disk at a time, so that the warm-up
	// finishes sooner. The limit expires after priorityTime, because clients may need few of the remaining files.
	overloadReads = 32
	yieldingReads = 2
	priorityTime  = 30 * time.Second
)

// WarmUp is the state of the page cache after Open; see Config.WarmBytes.
type WarmUp struct {
	// IsRunning is set while the store loads its newest files.
	IsRunning bool
	// IsCold is set if the store has started without cached files, and has not loaded all of them. It stays set if they
	// exceed Config.WarmBytes.
	IsCold bool
	// FileReads is the number of reads that are waiting for a file now, apart from those of the warm-up.
	FileReads int
	// IsSlow is set if the disk has recently completed few of those reads. IsFast is set for some seconds after it has
	// completed at least twice as many for [Store.ProbeReads].
	IsSlow, IsFast bool
}

// warmUpPriority lets a warm-up hold back the reads of clients.
type warmUpPriority struct {
	ended   <-chan struct{} // closed when the warm-up has no priority any more
	slots   chan struct{}   // has an element for each read that has yielded and is using the disk
	readers atomic.Int32    // the calls of YieldToWarmUp that are not done
}

// WarmUp returns the state of the warm-up. It does no I/O.
func (s *Store) WarmUp() WarmUp {
	return WarmUp{
		IsRunning: s.isWarmingUp.Load(), IsCold: s.isCold.Load(), FileReads: s.waitingReads(),
		IsSlow: s.fileReads.isSlow(), IsFast: s.isFast.Load(),
	}
}

// startWarmUp starts the warm-up if the newest files are not cached. It only samples the index, because a scan would
// have to wait until all keys are sorted.
func (s *Store) startWarmUp() {
	sample, share := s.index.SampleValues(warmSampleKeys)
	keys, _ := newestKeys(slices.Values(sample), int64(share*float64(s.warmBytes)))
	if !s.areUncached(keys) {
		return
	}
	s.logger.Info("the newest values are not cached; loading them from the disk")
	s.isCold.Store(true)
	s.isWarmingUp.Store(true)
	ctx, cancel := context.WithCancel(context.Background())
	s.goroutines.Go(func() {
		<-s.stop
		cancel()
	})
	s.goroutines.Go(func() { s.warmUp(ctx) })
}

// areUncached reports whether many of keys have files that are missing from the page cache.
func (s *Store) areUncached(keys []string) bool {
	return s.hasColdSample(keys, func(key string) bool {
		return slices.ContainsFunc(s.files([]string{key}), extent.IsCold)
	})
}

// warmUp loads the newest files into the page cache. Scattered files come last, because each takes a whole request.
// It bypasses the cache of the store, which belongs to the values that clients have used.
func (s *Store) warmUp(ctx context.Context) {
	defer s.isWarmingUp.Store(false)
	began := time.Now()
	keys, omitted := newestKeys(s.index.Scan(""), s.warmBytes)
	endPriority := s.beginPriority(ctx)
	scattered := extent.LoadRuns(ctx, s.files(keys), s.loadConcurrency)
	endPriority()
	extent.LoadEach(ctx, scattered)
	if ctx.Err() == nil {
		s.isCold.Store(omitted > 0)
		s.logger.Info("loaded the newest values into the page cache", "files", len(keys), "scattered", len(scattered),
			"above_memory_limit", omitted, "took", time.Since(began).Round(time.Millisecond))
	}
}

// beginPriority makes reads yield, until end is called or priorityTime has passed.
func (s *Store) beginPriority(ctx context.Context) (end func()) {
	ctx, end = context.WithTimeout(ctx, priorityTime)
	s.priority.Store(&warmUpPriority{ended: ctx.Done(), slots: make(chan struct{}, yieldingReads)})
	context.AfterFunc(ctx, func() { s.priority.Store(nil) })
	return end
}

// YieldToWarmUp delays a read of an uncached key while an overloaded disk is better used by the warm-up, which loads
// many files per request. The caller must call done after that read.
func (s *Store) YieldToWarmUp() (done func()) {
	p := s.priority.Load()
	if p == nil {
		return func() {}
	}
	if p.readers.Add(1) >= overloadReads {
		s.fileReads.noteYield()
		select {
		case p.slots <- struct{}{}:
			return func() {
				<-p.slots
				p.readers.Add(-1)
			}
		case <-p.ended:
		}
	}
	return func() { p.readers.Add(-1) }
}

// waitingReads returns the number of reads that wait for a file, or yield to the warm-up.
func (s *Store) waitingReads() int {
	reads := s.fileReads.pending.Load()
	if p := s.priority.Load(); p != nil {
		reads = max(reads, p.readers.Load())
	}
	return int(reads)
}

// Preload loads those files of keys into the page cache that can share disk requests, up to Config.WarmBytes. Unlike
// [Store.DiskOrder], it waits for no other caller. It reports no errors, and blocks while the disk hangs.
func (s *Store) Preload(ctx context.Context, keys []string) {
	if !s.areUncached(keys) {
		return
	}
	entries := make([]index.Entry, 0, len(keys))
	for _, key := range keys {
		if e, found := s.index.Find(key); found {
			entries = append(entries, e)
		}
	}
	keys, _ = newestKeys(slices.Values(entries), s.warmBytes)
	extent.LoadRuns(ctx, s.files(keys), s.loadConcurrency)
}

// loadConcurrency returns how many disk requests a load may have in flight. One keeps the queue short, in which the
// syncs of the journal wait too. Under overload, the load gets as many as the clients have waiting.
// A probe counts as clients, because it predicts their share.
func (s *Store) loadConcurrency() int {
	return min(1+s.waitingReads()+int(s.probeReads.Load()), maxLoadRequests)
}

// files returns the operating system's paths of the files of keys, or nil on a simulated file system.
func (s *Store) files(keys []string) (paths []string) {
	if files, isReal := s.volume.FS.(*volume.OSFS); isReal {
		for _, key := range keys {
			paths = append(paths, files.Path(keyPath(key)))
		}
	}
	return paths
}

// newestKeys returns the most recently written keys whose files fit into limit bytes of the kernel's memory, newest
// first, and the number of the other files.
func newestKeys(entries iter.Seq[index.Entry], limit int64) (keys []string, omitted int) {
	type file struct {
		key         string
		wall, bytes int64
	}
	var files []file
	var total int64
	trim := func() {
		slices.SortFunc(files, func(a, b file) int { return cmp.Compare(b.wall, a.wall) })
		for ; total > limit; omitted++ {
			total -= files[len(files)-1].bytes
			files = files[:len(files)-1]
		}
	}
	for e := range entries {
		if e.Meta.Deleted {
			continue
		}
		bytes := FileBytes(e.Key, e.Meta.Size) + inodeCacheBytes
		files = append(files, file{e.Key, e.Meta.Version.Wall, bytes})
		total += bytes
		if total > 2*limit {
			trim()
		}
	}
	trim()
	for _, f := range files {
		keys = append(keys, f.key)
	}
	return keys, omitted
}
