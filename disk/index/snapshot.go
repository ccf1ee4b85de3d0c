package index

import (
	"iter"
	"maps"
	"slices"
)

// Snapshot has the entries of an index as of its creation. Its user must close it: until then, the
// first change of each cell costs a copy of its entry.
type Snapshot struct {
	x     *Index
	cells [][]cellRef // in order
	// oldEntries holds the original entries, without keys, of the cells that have changed since. It
	// is guarded by x.mu.
	oldEntries    map[cellRef]Entry
	removedBefore int // number of cells that had been removed from x at its creation
}

// Snapshot returns all entries, and the unreadable files in order.
func (x *Index) Snapshot() (entries *Snapshot, unreadable []string) {
	<-x.sorted
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.newSnapshot(x.byKey.shareFrom(x.cells.sortsBefore(""))), slices.Sorted(maps.Keys(x.unreadable))
}

// snapshot returns a snapshot of the cells in one of the orders by key, beginning with the key
// from.
func (x *Index) snapshot(cells *sortedList[cellRef], from string) *Snapshot {
	<-x.sorted
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.newSnapshot(cells.shareFrom(x.cells.sortsBefore(from)))
}

// newSnapshot returns a snapshot of the given cells. x is locked.
func (x *Index) newSnapshot(parts [][]cellRef) *Snapshot {
	s := &Snapshot{x: x, cells: parts, removedBefore: x.freed + len(x.removed)}
	x.snapshots[s] = struct{}{}
	return s
}

// saveForSnapshots copies the entry of a cell that is about to change into all open snapshots. x is
// locked.
func (x *Index) saveForSnapshots(r cellRef) {
	for s := range x.snapshots {
		if _, kept := s.oldEntries[r]; kept {
			continue
		}
		if s.oldEntries == nil {
			s.oldEntries = make(map[cellRef]Entry)
		}
		s.oldEntries[r] = x.entryOfKey(r, "") // the key of a cell does not change
	}
}

// freeStep limits how many cells freeRemoved releases, so that no call takes long. It is called
// whenever a key is added or removed.
const freeStep = 1024

// freeRemoved releases removed cells that no open snapshot can read. x is locked.
func (x *Index) freeRemoved() {
	n := min(len(x.removed), freeStep)
	for s := range x.snapshots {
		n = min(n, s.removedBefore-x.freed)
	}
	for _, r := range x.removed[:n] {
		x.cells.release(r)
	}
	x.freed += n
	x.removed = x.removed[n:]
	if len(x.removed) == 0 {
		x.removed = nil
	}
}

// Close releases the snapshot, which must not be read afterwards. Closing it again does nothing.
func (s *Snapshot) Close() {
	s.x.mu.Lock()
	defer s.x.mu.Unlock()
	delete(s.x.snapshots, s)
	s.oldEntries = nil
	s.x.freeRemoved()
}

// Len returns the number of entries.
func (s *Snapshot) Len() (n int) {
	for _, part := range s.cells {
		n += len(part)
	}
	return n
}

// Cells are read in batches that grow from minBatch to maxBatch. So callers that need a few entries
// do not pay for many, and callers that need all of them lock the index rarely and briefly.
const (
	minBatch = 8
	maxBatch = 256
)

// All yields the entries in order. No lock is held while the caller processes them.
func (s *Snapshot) All() iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		var entries []Entry
		batchSize := minBatch
		for _, part := range s.cells {
			for len(part) > 0 {
				n := min(batchSize, len(part))
				entries = s.readBatch(entries[:0], part[:n])
				for _, e := range entries {
					if !yield(e) {
						return
					}
				}
				part = part[n:]
				batchSize = min(2*batchSize, maxBatch)
			}
		}
	}
}

// readBatch appends the entries of cells as of the creation of s.
func (s *Snapshot) readBatch(entries []Entry, cells []cellRef) []Entry {
	s.x.mu.RLock()
	defer s.x.mu.RUnlock()
	for _, r := range cells {
		if old, changed := s.oldEntries[r]; changed {
			old.Key = string(s.x.cells.key(r))
			entries = append(entries, old)
		} else {
			entries = append(entries, s.x.entry(r))
		}
	}
	return entries
}
