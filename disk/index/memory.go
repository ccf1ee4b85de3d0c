package index

// The overhead of an entry besides its cell, in bytes, including the unused parts of the hash table
// and of sorted blocks. TestMemoryMatchesTheHeap compares the sum with the heap.
const (
	entryOverhead     = 32 // hash table, key order and dot order
	tombstoneOverhead = 8  // tombstone order
	expiryOverhead    = 56 // map of expiry times, and expiry order
)

// Memory is an estimate of the memory that an index takes.
type Memory struct {
	// Used is the number of bytes for the current entries.
	Used int64
	// Reusable is the number of bytes in the cells of removed entries. They are never freed, and
	// only keys of about the same length can reuse them.
	Reusable int64
	// Entries is the number of entries, which includes the Tombstones.
	Entries, Tombstones int
}

// Memory returns the memory that the index takes, in constant time.
func (x *Index) Memory() Memory {
	x.mu.RLock()
	defer x.mu.RUnlock()
	m := Memory{Reusable: x.cells.freeUnits * unit, Entries: x.table.len(), Tombstones: x.tombstoneCount}
	m.Used = int64(x.cells.next)*unit - m.Reusable +
		int64(m.Entries)*entryOverhead +
		int64(m.Tombstones)*tombstoneOverhead +
		int64(len(x.expiries.times))*expiryOverhead
	return m
}

// CanReuse reports whether a new entry of key would get the cell of a removed one.
func (x *Index) CanReuse(key string) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.cells.freeLists[unitsFor(len(key))] != 0
}

// TombstoneMemory returns the number of tombstones whose keys start with prefix, and their part of
// Memory.Used. It adds one subtotal per block of tombstones. It does not wait for the keys to be
// sorted, and returns zero until they are. The tombstones of pages count for the key of their collection.
func (x *Index) TombstoneMemory(prefix string) (count, bytes int64) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if x.unsorted != nil {
		return 0, 0
	}
	sum := sumWithPages(prefix, x.sumTombstones)
	return sum.Keys, sum.Bytes
}

// sumTombstones returns the total of the tombstones whose keys start with prefix. The caller holds x.mu.
func (x *Index) sumTombstones(prefix string) (sum Usage) {
	end := prefix + "\xff" // keys are ASCII
	for _, run := range x.tombstones.runsBetween(x.cells.sortsBefore(prefix), x.cells.sortsBefore(end)) {
		sum = sum.Plus(run)
	}
	return sum
}

// tombstoneMemoryOf returns what a tombstone adds to the subtotals of x.tombstones. In these, Bytes
// is memory instead of disk space. The caller holds x.mu.
func (x *Index) tombstoneMemoryOf(r cellRef) Usage {
	cellBytes := int64(unitsFor(len(x.cells.key(r)))) * unit
	return Usage{Keys: 1, Bytes: cellBytes + entryOverhead + tombstoneOverhead}
}
