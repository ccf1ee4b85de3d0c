// Package index holds the metadata of every key in memory: the version, size and digest of its
// record, and whether the record is damaged.
//
// This package is not a public API and may change in any release.
//
// The package performs no I/O. Package disk calls [Index.Set] when a record has become durable, and
// uses the index for every query that does not need values.
//
// An [Index] starts in a loading phase, which lasts while the store is being opened. During this
// phase keys are set in any order, and only single keys can be looked up. [Index.FinishLoading]
// completes the phase. All other methods block until the keys are sorted.
//
//	x := index.New(0, fileOf)
//	x.Set(index.Entry{Key: "foo", Meta: record.Meta(), At: position})
//	go x.FinishLoading()()
//	for e := range x.Scan("") { // sorted, and unaffected by concurrent writes
//		fmt.Println(e.Key, e.Meta.Version)
//	}
//
// # Data structures
//
// Each key's entry is stored in a cell, which never moves. A hash table maps keys to cells. Three
// sorted lists order the cells: all cells by key, all cells by the dot of their record, and
// tombstones by key. Overwriting a record updates its cell and the dot order, and also the
// tombstone order if the old or the new record is a tombstone. Cells are referenced by number, so
// the garbage collector has almost no pointers to follow. DESIGN.md in package disk has the reasons.
//
// Each block of the key order has a subtotal of its cells, so [Index.Usage] and [Index.Footprint]
// add up blocks instead of keys. A write updates the subtotal only if it changes the usage of its key.
//
// # Invariants
//
//   - Each key has at most one cell. The cell is in the hash table and in the key order, and its
//     dot is in the dot order.
//   - The digest is the XOR of replication.DigestOf over all records that are neither tombstones
//     nor damaged.
//   - A [Snapshot] yields the entries as of its creation. While it is open, the first change to
//     each cell costs a copy.
//   - The space of a removed cell is reused, but not while an open snapshot may read the cell.
//   - No lock is held while the caller processes an item from an iterator.
//
// All methods are safe for concurrent use.
//
// # Files
//
// In dependency order: order, sample, memory, damage, views, snapshot, index, usage, expiries, table, dots,
// sorted, slabs, cell.
package index
