package index

import (
	"sync"

	"github.com/protocol7/snakes/replication"
)

// Index has an entry for every key. It is safe for concurrent use.
type Index struct {
	fileOf func(key string) string

	mu    sync.RWMutex // guards the fields below
	cells *slabs
	table *hashTable
	byKey sortedList[cellRef] // Invariant: has the cells of table, sorted by key
	byDot dotOrder            // Invariant: has the dots of the cells of table
	// Invariant: has the cells with tombstones, damaged or not, sorted by key.
	tombstones sortedList[cellRef]
	expiries   expiries // Invariant: has the cells with an expiry, damaged or not
	snapshots  map[*Snapshot]struct{}
	removed    []cellRef // removed cells that open snapshots may still read, in order of removal
	freed      int       // number of cells that were removed before those and released for reuse
	total      subtotal
	databases  map[int]Usage     // Invariant: adds up to total.Usage, and has no zero entry
	footprints map[int]Footprint // of the numbered databases; has no zero entry
	expired    uint64            // see Expired
	damage     damage
	digest     uint64 // XOR of replication.DigestOf over all undamaged values
	// unreadable has the files from which not even a key could be read. The key of such a file has
	// no cell.
	unreadable map[string]bool
	// unsorted has all cells, and some that were removed since, until the orders are complete. It
	// is nil from then on.
	unsorted       []cellRef
	tombstoneCount int           // including damaged ones
	sorted         chan struct{} // closed when the orders are complete
}

// New returns an empty index with space for n keys; it grows if there are more. fileOf returns the
// file of a key. It is called only while there are unreadable files.
//
// All methods that need the keys or dots in order wait until the function returned by
// [Index.FinishLoading] is done.
func New(n int, fileOf func(key string) string) *Index {
	cells := new(slabs)
	x := &Index{
		fileOf:     fileOf,
		cells:      cells,
		table:      newTable(cells),
		expiries:   expiries{cells: cells},
		snapshots:  make(map[*Snapshot]struct{}),
		databases:  make(map[int]Usage),
		footprints: make(map[int]Footprint),
		damage:     damage{cells: make(map[cellRef]bool)},
		unreadable: make(map[string]bool),
		unsorted:   make([]cellRef, 0, n),
		sorted:     make(chan struct{}),
	}
	x.table.reserve(n)
	return x
}

// FreeBytes returns how many bytes are left for cells. A cell takes 47 bytes and those of its key.
// The space of removed cells, which is reused, does not count. Set panics when there is none left.
func (x *Index) FreeBytes() int64 {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.cells.freeBytes()
}

// Find returns the entry of key, and whether there is one.
func (x *Index) Find(key string) (Entry, bool) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if r := x.table.find(key); r != 0 {
		return x.entryOfKey(r, key), true
	}
	if x.isUnreadable(key) {
		return Entry{Key: key, Damaged: true}, true
	}
	return Entry{}, false
}

// Set replaces the entry of e.Key by e, which must have a version. It keeps no reference to the
// key.
func (x *Index) Set(e Entry) {
	var digest uint64
	if e.isLive() {
		digest = e.digest() // a SHA-256, so compute it before taking the lock
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	var old cell
	r := x.table.find(e.Key)
	isNew := r == 0
	if !isNew {
		old = x.cells.load(r)
		x.saveForSnapshots(r)
		x.countExpiry(r, &old, e.Meta)
		x.removeRecord(r, e.Key, &old)
	} else {
		r = x.addKey(e.Key)
	}
	x.damage.update(old.damaged || x.isUnreadable(e.Key), e.Damaged)
	x.forgetUnreadable(e.Key)
	c := newCell(e)
	x.cells.store(r, c)
	x.addRecord(r, e.Key, &c, e.Meta.Ends, digest)

	// Most overwrites change neither the number of blocks nor the kind, and skip the key order.
	if !isNew && hasSameUsage(&old, &c, len(e.Key)) {
		return
	}
	key := x.cells.key(r)
	change := subtotalOf(&c, key)
	if !isNew {
		change = change.Minus(subtotalOf(&old, key))
	}
	x.addToTotals(e.Key, change)
	switch {
	case x.unsorted != nil:
	case isNew:
		x.byKey.add(r, x.cells.sortsBefore(e.Key))
	default:
		x.byKey.adjust(r, x.cells.sortsBefore(e.Key), change)
	}
}

// addKey returns a new cell for key, which has none. The caller fills the cell and then adds it to
// the key order. x is locked.
func (x *Index) addKey(key string) cellRef {
	x.freeRemoved()
	end := x.cells.next
	r := x.cells.allocate(key)
	x.table.add(r)
	if x.unsorted != nil && (r >= end || x.isSorting()) { // otherwise the cell is reused, and still in unsorted
		x.unsorted = append(x.unsorted, r)
	}
	return r
}

// addRecord adds the record in cell c, at r, to the orders, the counts and the digest. expires is
// when the record expires, if it does; digest is used for undamaged values only. x is locked.
func (x *Index) addRecord(r cellRef, key string, c *cell, expires int64, digest uint64) {
	if x.unsorted == nil {
		x.byDot.add(c.version.Dot, r)
		if c.kind == kindTombstone {
			x.tombstones.add(r, x.cells.sortsBefore(key))
		}
	}
	switch c.kind {
	case kindTombstone:
		x.tombstoneCount++
	case kindExpiring:
		x.expiries.add(r, key, expires)
	}
	if c.damaged {
		x.damage.cells[r] = true
	} else if c.kind != kindTombstone {
		x.digest ^= digest
	}
}

// removeRecord undoes addRecord. x is locked.
func (x *Index) removeRecord(r cellRef, key string, c *cell) {
	if x.unsorted == nil {
		x.byDot.remove(c.version.Dot, r)
		if c.kind == kindTombstone {
			x.tombstones.remove(r, x.cells.sortsBefore(key))
		}
	}
	switch c.kind {
	case kindTombstone:
		x.tombstoneCount--
	case kindExpiring:
		x.expiries.remove(r, key)
	}
	if c.damaged {
		delete(x.damage.cells, r)
	} else if c.kind != kindTombstone {
		x.digest ^= replication.DigestOf(key, c.version)
	}
}

// entry returns the entry in a cell. The caller holds x.mu, for reading at least.
func (x *Index) entry(r cellRef) Entry { return x.entryOfKey(r, string(x.cells.key(r))) }

// entryOfKey is entry for callers that have the key already.
func (x *Index) entryOfKey(r cellRef, key string) Entry {
	c := x.cells.load(r)
	if c.kind == kindExpiring {
		return c.toEntry(key, x.expiries.times[r])
	}
	return c.toEntry(key, 0)
}

// Remove removes the entry of key, if there is one. Its cell is not reused while a snapshot may
// read it. The expiry time is removed immediately, and so is the whole cell while keys are being
// sorted. In those cases Remove saves a copy for the snapshots.
func (x *Index) Remove(key string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.forgetUnreadable(key)
	r := x.table.find(key)
	if r == 0 {
		return
	}
	c := x.cells.load(r)
	if c.kind == kindExpiring || x.unsorted != nil {
		x.saveForSnapshots(r)
	}
	x.removeRecord(r, key, &c)
	x.addToTotals(key, subtotal{}.Minus(x.usageOf(r)))
	x.table.remove(r)
	if x.unsorted == nil {
		x.byKey.remove(r, x.cells.sortsBefore(key))
		x.removed = append(x.removed, r)
		x.freeRemoved()
		return
	}
	x.cells.store(r, cell{})
	if !x.isSorting() { // otherwise the sort reads the key, and applyChanges releases the cell
		x.cells.release(r)
	}
}

// SetUnreadable records that nothing can be read of a file. The key of the file counts as damaged
// until it is set or removed.
func (x *Index) SetUnreadable(file string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.unreadable[file] = true
}

// isUnreadable reports whether the file of key is unreadable. x is locked.
func (x *Index) isUnreadable(key string) bool {
	return len(x.unreadable) > 0 && x.unreadable[x.fileOf(key)]
}

func (x *Index) forgetUnreadable(key string) {
	if len(x.unreadable) > 0 {
		delete(x.unreadable, x.fileOf(key))
	}
}
