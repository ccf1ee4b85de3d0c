package marker

import (
	"encoding/binary"

	"github.com/protocol7/snakes/replication/seen"
)

const (
	// cells is the size of a table. Each origin is in as many cells as there are hashes, one in
	// each part of the table.
	cells        = 256
	hashes       = 4
	cellsPerHash = cells / hashes
	// foldBytes is the length of an encoded foldedSet: a hash and the table.
	foldBytes = 8 + 8*cells
)

// foldedSet is a seen set, without the origins that the marker has in full. Only a node that has
// seen all of it can read it.
type foldedSet struct {
	hash uint64 // the Checksum of the set with all of its origins
	sums table
}

// table is an invertible Bloom lookup table, see the documentation of the package.
type table [cells]uint64

// originCells is an origin with its last counter, and its cells in a table.
type originCells struct {
	origin, last uint64
	isReduced    bool   // last is lower than in the set of this node
	weight       uint64 // odd, so that it has an inverse modulo 2^64
	cells        [hashes]uint8
}

func newOriginCells(origin, last uint64) originCells {
	h := mixBits(origin)
	o := originCells{origin: origin, last: last, weight: mixBits(h) | 1}
	for i := range o.cells {
		o.cells[i] = uint8(i*cellsPerHash + int(h>>(8*i)%cellsPerHash))
	}
	return o
}

// addCounter adds n to the last counter of o in the table, modulo 2^64: -n subtracts n.
func (t *table) addCounter(o originCells, n uint64) {
	for _, i := range o.cells {
		t[i] += n * o.weight
	}
}

func foldSeen(set, without *seen.Set) *foldedSet {
	f := &foldedSet{hash: set.Checksum()}
	for origin, last := range set.All() {
		if without.Last(origin) == 0 {
			f.sums.addCounter(newOriginCells(origin, last), last)
		}
	}
	return f
}

// recoverSeen returns the set of which f was made, where unsettled has the origins that are not in
// f. It returns nil if the set is not a part of known, or differs from it in too many origins.
func (f *foldedSet) recoverSeen(known, unsettled *seen.Set) *seen.Set {
	var origins []originCells
	var surplus table // of known
	for origin, last := range known.All() {
		if unsettled.Last(origin) == 0 {
			o := newOriginCells(origin, last)
			surplus.addCounter(o, last)
			origins = append(origins, o)
		}
	}
	for i := range surplus {
		surplus[i] -= f.sums[i]
	}
	if !surplus.peelOrigins(origins) {
		return nil
	}
	set := known.Clone()
	for origin := range unsettled.All() {
		set.Cut(origin, 0)
	}
	set.Union(unsettled)
	for _, o := range origins {
		if o.isReduced {
			set.Cut(o.origin, o.last)
		}
	}
	if set.Checksum() != f.hash {
		return nil
	}
	return set
}

// peelOrigins reduces the last counters of origins by their surplus in t, until t is empty. It
// reports whether that worked. A table can hold at most as many origins as it has cells, so it ends
// after as many rounds, whatever t has.
func (t *table) peelOrigins(origins []originCells) bool {
	found := true
	for round := 0; found && round < cells && *t != (table{}); round++ {
		found = false
		for i := range origins {
			o := &origins[i]
			inverse := uint64(0) // of the weight, computed when it is needed
			for _, cell := range o.cells {
				if t[cell] == 0 {
					continue
				}
				if inverse == 0 {
					inverse = invertOdd(o.weight)
				}
				// If the cell has other origins, too, n is a random number of 64 bits.
				if n := t[cell] * inverse; n <= o.last {
					t.addCounter(*o, -n)
					o.last -= n
					o.isReduced = true
					found = true
				}
			}
		}
	}
	return *t == table{}
}

// invertOdd returns the inverse of an odd x modulo 2^64 by Newton's method. Each step doubles the
// number of correct bits, and x has three correct bits of its own inverse.
func invertOdd(x uint64) uint64 {
	y := x
	for range 5 {
		y *= 2 - x*y
	}
	return y
}

// mixBits is the finalizer of SplitMix64 (Steele et al., 2014). It must not change: markers depend
// on it.
func mixBits(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func (f *foldedSet) appendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, f.hash)
	for _, sum := range f.sums {
		b = binary.BigEndian.AppendUint64(b, sum)
	}
	return b
}

// decodeFold returns the foldedSet at the beginning of b, nil if b is too short, and the rest of b.
func decodeFold(b []byte) (*foldedSet, []byte) {
	if len(b) < foldBytes {
		return nil, b
	}
	f := &foldedSet{hash: binary.BigEndian.Uint64(b)}
	for i := range f.sums {
		f.sums[i] = binary.BigEndian.Uint64(b[8+8*i:])
	}
	return f, b[foldBytes:]
}
