package index

import (
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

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

// Footprint is the part of Memory.Used that belongs to a set of entries.
type Footprint struct {
	// ValueBytes is the memory of the entries with a value, and TombstoneBytes that of the others.
	ValueBytes, TombstoneBytes int64
	Tombstones                 int64
}

// Bytes returns the memory of all entries.
func (f Footprint) Bytes() int64 { return f.ValueBytes + f.TombstoneBytes }

// Plus returns the sum of f and g.
func (f Footprint) Plus(g Footprint) Footprint {
	return Footprint{f.ValueBytes + g.ValueBytes, f.TombstoneBytes + g.TombstoneBytes, f.Tombstones + g.Tombstones}
}

// Minus returns f without g.
func (f Footprint) Minus(g Footprint) Footprint {
	return Footprint{f.ValueBytes - g.ValueBytes, f.TombstoneBytes - g.TombstoneBytes, f.Tombstones - g.Tombstones}
}

// EntryBytes returns the memory that the entry of a record takes.
func EntryBytes(key string, m replication.Meta) int64 {
	return footprintOf(kindOfMeta(m), len(key)).Bytes()
}

func footprintOf(k kind, keyBytes int) Footprint {
	bytes := int64(unitsFor(keyBytes))*unit + entryOverhead
	switch k {
	case kindTombstone:
		return Footprint{TombstoneBytes: bytes + tombstoneOverhead, Tombstones: 1}
	case kindExpiring:
		bytes += expiryOverhead
	}
	return Footprint{ValueBytes: bytes}
}

// Footprint returns the memory of the keys that start with prefix, and of their pages. It adds one subtotal
// per block of the key order, unless prefix is empty or that of a database. It does not wait for the keys to
// be sorted, and returns zero until they are.
func (x *Index) Footprint(prefix string) Footprint {
	x.mu.RLock()
	defer x.mu.RUnlock()
	switch {
	case x.unsorted != nil:
		return Footprint{}
	case prefix == "":
		return x.total.memory
	case isDatabasePrefix(prefix):
		return x.footprints[dbnumber.Of(prefix)]
	}
	return x.sumWithPages(prefix).memory
}

// addFootprint adds a change to the memory of a database. x is locked.
func (x *Index) addFootprint(number int, change Footprint) {
	if number == dbnumber.None {
		return
	}
	if sum := x.footprints[number].Plus(change); sum != (Footprint{}) {
		x.footprints[number] = sum
	} else {
		delete(x.footprints, number)
	}
}
