package index

import (
	"iter"
	"time"

	"github.com/protocol7/snakes/replication"
)

// clockTolerance is how far this node's clock may be behind that of the node that has expired a value.
const clockTolerance = time.Second

// expiries has the times at which records expire. They are not in the cells, because most records
// never expire.
type expiries struct {
	cells *slabs
	times map[cellRef]int64
	// Invariant: has the same cells as times; nil until the orders are complete.
	byTime *sortedList[expiry]
}

// expiry is the time at which the record of a cell expires.
type expiry struct {
	at   int64
	cell cellRef
}

// sortsBefore returns a function that reports whether an expiry sorts before the given time and
// key.
func (e *expiries) sortsBefore(at int64, key string) func(expiry) bool {
	return func(f expiry) bool { return f.at < at || f.at == at && string(e.cells.key(f.cell)) < key }
}

// add adds the cell of key, which must not be there, with the time when its record expires.
func (e *expiries) add(r cellRef, key string, at int64) {
	if e.times == nil {
		e.times = make(map[cellRef]int64)
	}
	e.times[r] = at
	if e.byTime != nil {
		e.byTime.add(expiry{at, r}, e.sortsBefore(at, key))
	}
}

// remove removes the cell of key, which must be there.
func (e *expiries) remove(r cellRef, key string) {
	if e.byTime != nil {
		e.byTime.remove(expiry{e.times[r], r}, e.sortsBefore(e.times[r], key))
	}
	delete(e.times, r)
	if len(e.times) == 0 {
		e.times = nil // a map does not shrink
	}
}

// Expiring yields the undamaged values that expire at or before the given time, earliest first.
// Entries are read in batches, so they may reflect concurrent writes.
func (x *Index) Expiring(by int64) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		<-x.sorted
		var entries []Entry
		var last Entry
		for batchSize := minBatch; ; batchSize = min(2*batchSize, maxBatch) {
			entries = x.appendExpiring(entries[:0], last, by, batchSize)
			for _, e := range entries {
				if !yield(e) {
					return
				}
			}
			if len(entries) < batchSize {
				return
			}
			last = entries[batchSize-1]
		}
	}
}

// appendExpiring appends up to limit of these entries, beginning after last.
func (x *Index) appendExpiring(entries []Entry, last Entry, by int64, limit int) []Entry {
	x.mu.RLock()
	defer x.mu.RUnlock()
	next := x.expiries.sortsBefore(last.Meta.Ends, last.Key+"\x00") // the first string after the key
	for e := range x.expiries.byTime.valuesFrom(next) {
		if e.at > by || limit == 0 {
			break
		}
		if found := x.entry(e.cell); !found.Damaged {
			entries = append(entries, found)
			limit--
		}
	}
	return entries
}

// Expired returns how many values were replaced after their expiry time since the loading phase.
func (x *Index) Expired() uint64 {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.expired
}

// countExpiry counts the value in cell c, at r, if it had expired when the record next replaced it.
// The tombstone of an expired value has the timestamp that directly follows that of the value. So does
// that of an evicted value, which only the clock can tell apart. x is locked.
func (x *Index) countExpiry(r cellRef, c *cell, next replication.Meta) {
	if c.kind != kindExpiring || next.Version == c.version {
		return
	}
	follows := next.Deleted && next.Version.Timestamp == c.version.Timestamp.Next()
	if follows && time.Now().Add(clockTolerance).UnixMilli() > x.expiries.times[r] ||
		next.Version.Wall/int64(time.Millisecond) > x.expiries.times[r] {
		x.expired++
	}
}
