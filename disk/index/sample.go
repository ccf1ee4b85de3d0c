package index

import (
	"iter"
	"math/rand/v2"

	"github.com/protocol7/snakes/replication"
)

// Sample returns about size of the keys that Usage(prefix) counts, except for those that start with one of
// except. These prefixes must be sorted, start with prefix, and not contain each other. isComplete is set if
// the sample has all such keys. pick returns a random number below n.
//
// The sample is spread evenly over the key order, because neighbouring keys often have the same age.
func (x *Index) Sample(
	prefix string, except []string, size int, pick func(n int) int,
) (entries []replication.Entry, isComplete bool) {
	return x.sample(prefix, except, size, pick, func(s subtotal) int64 { return s.Keys })
}

// SampleExpiring is like Sample for the keys with a TTL.
func (x *Index) SampleExpiring(
	prefix string, except []string, size int, pick func(n int) int,
) (entries []replication.Entry, isComplete bool) {
	return x.sample(prefix, except, size, pick, func(s subtotal) int64 { return s.Expiring })
}

// SampleValues returns at least size random entries other than tombstones, or all of them, and their
// approximate share of all such entries. Unlike Sample, it does not wait until the keys are sorted.
func (x *Index) SampleValues(size int) (entries []Entry, share float64) {
	x.mu.RLock()
	defer x.mu.RUnlock()
	first := rand.IntN(partCount)
	for i := 0; i < partCount && len(entries) < size; i++ {
		for _, r := range x.table.parts[(first+i)%partCount].cells {
			if r == 0 {
				continue
			}
			if e := x.entry(r); !e.Meta.Deleted {
				entries = append(entries, e)
			}
		}
		share += 1.0 / partCount
	}
	return entries, share
}

// sample is Sample for the keys that count includes.
func (x *Index) sample(
	prefix string, except []string, size int, pick func(n int) int, count func(subtotal) int64,
) (entries []replication.Entry, isComplete bool) {
	<-x.sorted
	x.mu.RLock()
	defer x.mu.RUnlock()
	keys := 0
	for _, sum := range x.runsExcept(prefix, except) {
		keys += int(count(sum))
	}
	stride := max(1, keys/size)
	next := pick(stride) // the position of the next cell in the current run
	for cells, sum := range x.runsExcept(prefix, except) {
		if count(sum) == 0 {
			continue
		}
		for ; next < len(cells); next += stride {
			if r := cells[next]; count(x.usageOf(r)) > 0 {
				e := x.entry(r)
				entries = append(entries, replication.Entry{Key: e.Key, Meta: e.Meta})
			}
		}
		next -= len(cells)
	}
	return entries, stride == 1
}

// runsExcept is runsOf without the keys that start with one of except. The caller holds x.mu.
func (x *Index) runsExcept(prefix string, except []string) iter.Seq2[[]cellRef, subtotal] {
	return func(yield func([]cellRef, subtotal) bool) {
		from := prefix
		for i := range len(except) + 1 {
			to := prefix + "\xff" // keys are ASCII
			if i < len(except) {
				to = except[i]
			}
			for cells, sum := range x.byKey.runsBetween(x.cells.sortsBefore(from), x.cells.sortsBefore(to)) {
				if !yield(cells, sum) {
					return
				}
			}
			from = to + "\xff"
		}
	}
}
