package index

import (
	"cmp"
	"maps"
	"slices"
	"sync"
)

// FinishLoading completes the loading phase and starts counting damage. The caller must call the
// returned function once. It sorts the keys, the dots and the expiry times. Meanwhile x can be
// used, and only methods that need an order block. Sorting a million keys in bulk is several times
// faster than inserting each in order.
func (x *Index) FinishLoading() (sort func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.damage.found = uint64(len(x.damage.cells) + len(x.unreadable))
	x.damage.repaired = 0
	x.expired = 0
	keys := make([]cellRef, 0, x.table.len())
	tombstones := []cellRef(nil)
	expiring := make([]expiry, 0, len(x.expiries.times))
	dots := make(map[uint64][]dotEntry)
	for _, r := range x.unsorted {
		c := x.cells.load(r)
		if c.isFree() {
			continue
		}
		keys = append(keys, r)
		dots[c.version.Origin] = append(dots[c.version.Origin], newDotEntry(c.version.Counter, r))
		if c.kind == kindTombstone {
			tombstones = append(tombstones, r)
		}
	}
	for r, at := range x.expiries.times {
		expiring = append(expiring, expiry{at, r})
	}
	// From now on, unsorted collects the cells that are added while the others are sorted.
	x.unsorted = make([]cellRef, 0, 1)
	began := x.newSnapshot(nil)
	cells := x.cells.cloneForKeys()
	return func() { // no other goroutine uses the orders yet
		var others sync.WaitGroup
		others.Go(func() { x.byDot = newDotOrder(dots) })
		slices.SortFunc(expiring, func(a, b expiry) int {
			return cmp.Or(cmp.Compare(a.at, b.at), cells.compareKeys(a.cell, b.cell))
		})
		byTime := newSortedList(expiring)
		slices.SortFunc(tombstones, cells.compareKeys)
		x.tombstones = newSortedList(tombstones)
		slices.SortFunc(keys, cells.compareKeys)
		x.byKey = newSortedList(keys)
		others.Wait()
		x.applyChanges(began, &byTime)
	}
}

// isSorting reports whether the cells are being sorted, for which FinishLoading holds a snapshot
// open. x is locked, and its orders are not complete.
func (x *Index) isSorting() bool { return len(x.snapshots) > 0 }

// applyChanges completes the orders, which are as of the snapshot, with all changes since. Then it
// releases the callers that wait for them.
func (x *Index) applyChanges(began *Snapshot, byTime *sortedList[expiry]) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for r, old := range began.oldEntries { // first, because a removed key may be back in another cell
		key := string(x.cells.key(r))
		x.byKey.remove(r, x.cells.sortsBefore(key))
		x.byDot.remove(old.Meta.Version.Dot, r)
		x.tombstones.remove(r, x.cells.sortsBefore(key))
		byTime.remove(expiry{old.Meta.Ends, r}, x.expiries.sortsBefore(old.Meta.Ends, key))
	}
	changed := slices.AppendSeq(x.unsorted, maps.Keys(began.oldEntries))
	slices.Sort(changed)
	for _, r := range slices.Compact(changed) { // a cell can be both added and changed
		c := x.cells.load(r)
		if c.isFree() {
			x.cells.release(r)
			continue
		}
		key := string(x.cells.key(r))
		x.byKey.add(r, x.cells.sortsBefore(key))
		x.byDot.add(c.version.Dot, r)
		switch c.kind {
		case kindTombstone:
			x.tombstones.add(r, x.cells.sortsBefore(key))
		case kindExpiring:
			byTime.add(expiry{x.expiries.times[r], r}, x.expiries.sortsBefore(x.expiries.times[r], key))
		}
	}
	x.byKey.keepSubtotals(x.usageOf)
	delete(x.snapshots, began)
	x.expiries.byTime = byTime
	x.unsorted = nil
	close(x.sorted)
}
