package disk

import (
	"cmp"
	"context"
	"crypto/sha256"
	"math/rand/v2"
	"slices"

	"github.com/protocol7/snakes/disk/internal/extent"
	"github.com/protocol7/snakes/disk/internal/volume"
)

// Files that were flushed together have adjacent blocks, but rarely adjacent keys. Reading all files in key order
// therefore takes one disk request per file, whereas the kernel can merge the requests in disk order.
const (
	// Keys are sorted only if minColdSamples of coldSamples random ones would be read from the disk.
	coldSamples    = 64
	minColdSamples = 8
)

// DiskOrder returns the indexes of keys in the order in which [Store.ReadAdjacent] needs the fewest disk requests. It
// reads the inode of each file. It returns nil if ctx is done, or if the order does not matter because the files are
// cached, large or scattered, or because the file system does not reveal their locations.
func (s *Store) DiskOrder(ctx context.Context, keys []string) []int32 {
	if !s.areCold(keys) {
		return nil
	}
	type located struct {
		start        int64
		bytes, index int32
	}
	s.orderMu.Lock()
	defer s.orderMu.Unlock()
	byStart := func(a, b located) int { return cmp.Compare(a.start, b.start) }
	files := make([]located, len(keys))
	for i, key := range keys { // first by directory, whose inodes are adjacent
		files[i] = located{start: int64(sha256.Sum256([]byte(key))[0]), index: int32(i)}
	}
	slices.SortFunc(files, byStart)
	// The files are located one at a time, because concurrent lookups would take the CPUs from clients.
	for i, f := range files {
		if ctx.Err() != nil {
			return nil
		}
		var e extent.Extent
		if path, ok := s.smallFile(keys[f.index]); ok {
			e = extent.Locate(path)
		}
		files[i] = located{e.Start, int32(e.End - e.Start), f.index}
	}
	slices.SortFunc(files, byStart)
	order := make([]int32, len(files))
	adjacent := 0
	for i, f := range files {
		order[i] = f.index
		if i > 0 && f.start > 0 && f.start == files[i-1].start+int64(files[i-1].bytes) {
			adjacent++
		}
	}
	if adjacent < len(files)/4 {
		return nil
	}
	return order
}

// areCold reports whether many of keys have small files that are not cached and can be located.
func (s *Store) areCold(keys []string) bool {
	return s.hasColdSample(keys, func(key string) bool {
		path, ok := s.smallFile(key)
		return ok && extent.IsCold(path) && extent.Locate(path).End > 0
	})
}

// hasColdSample reports whether many keys in a random sample are missing from the store's cache and satisfy isCold.
func (s *Store) hasColdSample(keys []string, isCold func(key string) bool) bool {
	cold := 0
	for i := 0; i < coldSamples && cold < minColdSamples && len(keys) > 0; i++ {
		if key := keys[rand.IntN(len(keys))]; !s.isCached(key) && isCold(key) {
			cold++
		}
	}
	return cold == minColdSamples
}

// ReadAdjacent caches the values of consecutive keys whose files are adjacent on the disk. It reports no errors, and
// blocks while the disk hangs.
func (s *Store) ReadAdjacent(keys []string) {
	s.adjacentMu.Lock()
	defer s.adjacentMu.Unlock()
	var paths []string
	uncached := make(map[string]string) // keys by their paths
	for _, key := range keys {
		if path, ok := s.smallFile(key); ok {
			paths = append(paths, path) // even if its value is cached, because a gap would split the request
			if !s.isCached(key) {
				uncached[path] = key
			}
		}
	}
	if len(uncached) < 2 {
		return
	}
	for _, path := range extent.ReadAdjacent(paths) {
		if key, ok := uncached[path]; ok {
			_, _ = s.Get(key) // the caller's own read reports errors
		}
	}
}

func (s *Store) isCached(key string) bool {
	_, isCached, _ := s.Cached(key) // a missing key counts as cached
	return isCached
}

// smallFile returns the operating system's path of the file of key, if that file can share a disk request.
func (s *Store) smallFile(key string) (path string, ok bool) {
	files, isReal := s.volume.FS.(*volume.OSFS)
	e, found := s.index.Find(key)
	if !isReal || !found || e.Meta.Deleted || e.Meta.Size+typicalHeaderBytes > extent.MaxFileBytes {
		return "", false
	}
	return files.Path(keyPath(key)), true
}
