package index

import (
	"cmp"
	"slices"

	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// dotOrder has the dots of an index: for each origin a list, sorted by counter. As counters grow,
// most dots are added at the end.
type dotOrder map[uint64]*sortedList[dotEntry] // Invariant: no list is empty

// dotEntry is the counter of a dot and the cell with its record. The counter is in two halves, so
// that an entry takes 12 bytes. It is a copy: sorting by it saves a memory access per cell.
type dotEntry struct {
	high, low uint32
	cell      cellRef
}

func newDotEntry(counter uint64, r cellRef) dotEntry {
	return dotEntry{uint32(counter >> 32), uint32(counter), r}
}

func (d dotEntry) counter() uint64 { return uint64(d.high)<<32 | uint64(d.low) }

// compare orders by counter and then by cell. A dot identifies one write of one key, but a faulty
// node may use it twice, and the list must stay consistent even then.
func (d dotEntry) compare(e dotEntry) int {
	return cmp.Or(cmp.Compare(d.counter(), e.counter()), cmp.Compare(d.cell, e.cell))
}

// isAfter is e.compare(d) < 0. Every write calls it about twenty times.
func (d dotEntry) isAfter(e dotEntry) bool {
	return e.counter() < d.counter() || e.counter() == d.counter() && e.cell < d.cell
}

// newDotOrder returns the dots in all, which has an unsorted list for each origin.
func newDotOrder(all map[uint64][]dotEntry) dotOrder {
	d := make(dotOrder)
	for origin, some := range all {
		slices.SortFunc(some, dotEntry.compare)
		list := newSortedList(some)
		d[origin] = &list
	}
	return d
}

// add adds the dot of a cell, unless it is there.
func (d dotOrder) add(dot version.Dot, r cellRef) {
	list := d[dot.Origin]
	if list == nil {
		list = new(sortedList[dotEntry])
		d[dot.Origin] = list
	}
	e := newDotEntry(dot.Counter, r)
	list.add(e, e.isAfter)
}

// remove removes the dot of a cell, if it is there.
func (d dotOrder) remove(dot version.Dot, r cellRef) {
	list := d[dot.Origin]
	if list == nil {
		return
	}
	e := newDotEntry(dot.Counter, r)
	list.remove(e, e.isAfter)
	if list.len == 0 {
		delete(d, dot.Origin)
	}
}

// copyFromFirstGap returns the part of d that can be missing in theirs: for each origin, the dots
// from the first gap on. Later changes of d do not affect it.
func (d dotOrder) copyFromFirstGap(theirs *seen.Set) dotOrder {
	some := make(dotOrder)
	for origin, list := range d {
		for first := range theirs.Gaps(origin) {
			var tail sortedList[dotEntry]
			for _, part := range list.shareFrom(newDotEntry(first, 0).isAfter) {
				tail.blocks = append(tail.blocks, block[dotEntry]{elements: part})
			}
			some[origin] = &tail
			break
		}
	}
	return some
}

// missingFrom returns the cells with dots that are not in theirs.
func (d dotOrder) missingFrom(theirs *seen.Set) (cells []cellRef) {
	for origin, list := range d {
		for first, last := range theirs.Gaps(origin) {
			more := false // whether there are dots after this gap
			for e := range list.valuesFrom(newDotEntry(first, 0).isAfter) {
				more = e.counter() > last
				if more {
					break
				}
				cells = append(cells, e.cell)
			}
			if !more {
				break
			}
		}
	}
	return cells
}
