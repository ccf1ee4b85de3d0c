package disk

import (
	"errors"
	"io/fs"
	"math"
	"time"

	"github.com/protocol7/snakes/disk/index"
)

const (
	// dirtyRecordBytes estimates the memory of a dirty record and its key, without the content.
	dirtyRecordBytes = 300
	// maxFlushWait is how long a batch waits for the flusher. It is well below the time after which
	// other nodes consider this one unresponsive.
	maxFlushWait  = 250 * time.Millisecond
	flushWaitStep = 5 * time.Millisecond
)

// limitDirtySet applies Config.DirtyBytes. The limit is at least two batches.
func (s *Store) limitDirtySet(bytes int64) {
	if bytes > 0 {
		s.throttleRecords = int(min(max(bytes/dirtyRecordBytes, 2*maxBatch), math.MaxInt32))
		s.maxDirtyRecords = min(s.maxDirtyRecords, s.throttleRecords/2)
	}
}

// dirtyReaches reports whether the dirty set, with the pending drops, has reached a percentage of
// its limit.
func (s *Store) dirtyReaches(percent int) bool {
	return s.throttleRecords > 0 && s.flushBacklog() >= s.throttleRecords/100*percent
}

// waitForFlush delays a writer while the dirty set is at its limit. The journal accepts new keys
// much faster than their files can be created. Writers do not wait on a full disk, where deletes
// must continue and flushing may be stuck.
func (s *Store) waitForFlush() {
	for waited := time.Duration(0); waited < maxFlushWait; waited += flushWaitStep {
		if !s.dirtyReaches(100) || s.volume.writable() != nil {
			return
		}
		s.wakeFlusher()
		time.Sleep(flushWaitStep)
	}
}

// needsNoRemoval reports whether replay may leave a deleted key out of the dirty set, because its
// file is gone already. The journal can have far more deletes than the dirty set has memory for.
// Checking slows down Open, so it is done only once the dirty set is large.
func (s *Store) needsNoRemoval(key string) bool {
	if !s.dirtyReaches(50) {
		return false
	}
	f, err := s.volume.fs.OpenFile(keyPath(key), readOnly)
	if err == nil {
		closeQuietly(f)
	}
	return errors.Is(err, fs.ErrNotExist)
}

// IndexMemory returns an estimate of the memory for the index of keys and tombstones. It does no
// I/O, and its cost does not depend on the number of keys.
func (s *Store) IndexMemory() index.Memory { return s.index.Memory() }

// TombstoneMemory returns the number of tombstones whose keys start with prefix, and their part of
// [Store.IndexMemory]. It does no I/O and takes one addition per 200 tombstones. After Open, it
// returns zero until the keys are sorted.
func (s *Store) TombstoneMemory(prefix string) (count, bytes int64) {
	return s.index.TombstoneMemory(prefix)
}

// IndexGrowth reports whether a record of key, which must be valid, would add an entry to the
// index, and whether that entry would need more memory than the index has allocated.
func (s *Store) IndexGrowth(key string) (isNew, allocates bool) {
	if _, found := s.index.Find(key); found {
		return false, false
	}
	return true, !s.index.CanReuse(key)
}
