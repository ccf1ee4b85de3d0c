package disk

import (
	"errors"
	"io/fs"
	"math"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/disk/internal/volume"
)

// dirtyRecordBytes estimates the memory of a dirty record and its key, without the content.
const dirtyRecordBytes = 300

// limitDirtySet applies Config.DirtyBytes. The limit is at least two batches.
func (s *Store) limitDirtySet(bytes int64) {
	if bytes > 0 {
		s.throttleRecords = int(min(max(bytes/dirtyRecordBytes, 2*maxBatch), math.MaxInt32))
		s.maxDirtyRecords = min(s.maxDirtyRecords, s.throttleRecords/2)
	}
}

// needsNoRemoval reports whether replay may leave a deleted key out of the dirty set, because its
// file is gone already. The journal can have far more deletes than the dirty set has memory for.
// Checking slows down Open, so it is done only once the dirty set is large.
func (s *Store) needsNoRemoval(key string) bool {
	if s.throttleRecords == 0 || s.flushBacklog() < s.throttleRecords/2 {
		return false
	}
	f, err := s.volume.FS.OpenFile(keyPath(key), volume.ReadOnly)
	if err == nil {
		closeQuietly(f)
	}
	return errors.Is(err, fs.ErrNotExist)
}

// IndexMemory returns an estimate of the memory for the index of keys and tombstones. It does no
// I/O, and its cost does not depend on the number of keys.
func (s *Store) IndexMemory() index.Memory { return s.index.Memory() }

// Footprint returns the part of [Store.IndexMemory] that belongs to the keys that start with prefix. It does
// no I/O and takes one addition per 200 keys. After Open, it returns zero until the keys are sorted.
func (s *Store) Footprint(prefix string) index.Footprint { return s.index.Footprint(prefix) }

// TombstoneMemory returns the number and the memory of the tombstones in a [Store.Footprint].
func (s *Store) TombstoneMemory(prefix string) (count, bytes int64) {
	f := s.Footprint(prefix)
	return f.Tombstones, f.TombstoneBytes
}

// IndexGrowth reports whether a record of key, which must be valid, would add an entry to the
// index, and whether that entry would need more memory than the index has allocated.
func (s *Store) IndexGrowth(key string) (isNew, allocates bool) {
	if _, found := s.index.Find(key); found {
		return false, false
	}
	return true, !s.index.CanReuse(key)
}
