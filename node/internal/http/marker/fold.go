package marker

import (
	"encoding/binary"

	"github.com/protocol7/snakes/replication/seen"
)

const (
	// cells is the size of a table. The table has one partition per hash, and each origin maps to
	// one cell in each partition.
	cells        = 256
	hashes       = 4
	cellsPerHash = cells / hashes
	// foldBytes is the length of an encoded foldedSet: a hash and the table.
	foldBytes = 8 + 8*cells
)

// foldedSet is a fixed-size digest of a seen set, excluding the unsettled origins. Only a node that
// has seen every write in the set can decode it.
type foldedSet struct {
	hash uint64 // Checksum of the complete set, including unsettled origins
	sums table
}

// table is an invertible Bloom lookup table. See the package documentation.
type table [cells]uint64

// originCells holds an origin, its last counter and its position in a table.
type originCells struct {
	origin, last uint64
	isReduced    bool   // peeling has lowered last below this node's own counter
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

// addCounter adds n to the counter of o in the table. Arithmetic is modulo 2^64, so passing -n
// subtracts n.
func (t *table) addCounter(o originCells, n uint64) {
	for _, i := range o.cells {
		t[i] += n * o.weight
	}
}

// foldSeen folds the origins of set that do not occur in without.
func foldSeen(set, without *seen.Set) *foldedSet {
	f := &foldedSet{hash: set.Checksum()}
	for origin, last := range set.All() {
		if without.Last(origin) == 0 {
			f.sums.addCounter(newOriginCells(origin, last), last)
		}
	}
	return f
}

// recoverSeen reconstructs the folded set from this node's seen set, known, and the marker's
// unsettled origins. It returns nil if the folded set is not a subset of known, or differs from it
// in too many origins.
func (f *foldedSet) recoverSeen(known, unsettled *seen.Set) *seen.Set {
	var origins []originCells
	var surplus table // known minus the folded set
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

// peelOrigins repeatedly finds a cell of t that has a single contributor, and subtracts that
// surplus from the origin's last counter and from t. It reports whether t became empty. A table
// cannot resolve more origins than it has cells, so the number of rounds is capped at cells, which
// bounds the work for a forged marker.
func (t *table) peelOrigins(origins []originCells) bool {
	found := true
	for round := 0; found && round < cells && *t != (table{}); round++ {
		found = false
		for i := range origins {
			o := &origins[i]
			inverse := uint64(0) // inverse of the weight, computed lazily
			for _, cell := range o.cells {
				if t[cell] == 0 {
					continue
				}
				if inverse == 0 {
					inverse = invertOdd(o.weight)
				}
				// If other origins also contribute to the cell, n is a random 64-bit number.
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

// invertOdd returns the inverse of an odd x modulo 2^64, using Newton's method. x is its own
// inverse in the lowest three bits, and each step doubles the number of correct bits.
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

// decodeFold decodes the foldedSet at the start of b and returns the remaining bytes. The set is
// nil if b is too short.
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
