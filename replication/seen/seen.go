package seen

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/replication/version"
)

// Set is a set of dots. The zero Set is empty and ready to use. Concurrent reads are safe, but a
// Set must not be used concurrently with a modification.
type Set struct {
	counters map[uint64]counterSet // by origin; nil if the set is empty
	hash     uint64                // Invariant: XOR of counterSet.hashOrigin over the origins
}

// counterSet is the set of counters of one origin. It contains 1 to base, and the counters in
// beyond, which are all above base+1.
type counterSet struct {
	base   uint64
	beyond *edgeTree
}

// Add adds d to s and reports whether it was new. A dot with counter zero identifies no write and
// is never added. Adding an origin's next counter takes constant time, and adding any other counter
// is logarithmic in the number of ranges.
func (s *Set) Add(d version.Dot) bool {
	r := s.counters[d.Origin]
	if d.Counter == 0 || r.hasCounter(d.Counter) {
		return false
	}
	s.setCounters(d.Origin, r.withCounter(d.Counter))
	return true
}

// Has reports whether d is in s.
func (s *Set) Has(d version.Dot) bool { return s.counters[d.Origin].hasCounter(d.Counter) }

// Of returns the set of the given dots, which may be in any order. It ignores dots with counter
// zero. It sorts the dots first, which is faster than adding them one by one.
func Of(dots ...version.Dot) *Set {
	dots = slices.Clone(dots)
	slices.SortFunc(dots, func(a, b version.Dot) int {
		return cmp.Or(cmp.Compare(a.Origin, b.Origin), cmp.Compare(a.Counter, b.Counter))
	})
	s := new(Set)
	for dots = slices.Compact(dots); len(dots) > 0; {
		origin := dots[0].Origin
		var b builder
		for ; len(dots) > 0 && dots[0].Origin == origin; dots = dots[1:] {
			if counter := dots[0].Counter; counter > 0 {
				b.addRange(counter, counter)
			}
		}
		s.setCounters(origin, fromEdges(b.build()))
	}
	return s
}

// Union adds all dots of t to s. It does not modify t, and later changes to s do not affect t. The
// cost is proportional to the number of ranges of t's origins, excluding ranges that s and t share
// after a Clone.
func (s *Set) Union(t *Set) {
	for origin, theirs := range t.counters {
		s.setCounters(origin, s.counters[origin].uniteWith(theirs))
	}
}

// Without returns the dots of s that are not in t. The cost is the same as for Union.
func (s *Set) Without(t *Set) *Set {
	rest := s.Clone()
	for origin, theirs := range t.counters {
		rest.setCounters(origin, s.counters[origin].without(theirs))
	}
	return rest
}

// Gaps yields the maximal ranges of origin's counters that are not in s, in ascending order, as
// inclusive first and last counters. The final range extends to the maximum uint64 unless s
// contains that counter.
func (s *Set) Gaps(origin uint64) iter.Seq2[uint64, uint64] {
	return func(yield func(first, last uint64) bool) {
		r := s.counters[origin]
		end := r.base
		for first, last := range r.beyond.yieldRanges {
			if !yield(end+1, first-1) {
				return
			}
			end = last
		}
		if end < math.MaxUint64 {
			yield(end+1, math.MaxUint64)
		}
	}
}

// Until returns, for each origin in t, the dots of s up to that origin's last dot in t.
func (s *Set) Until(t *Set) *Set {
	until := new(Set)
	for origin := range t.counters {
		until.setCounters(origin, s.counters[origin].upTo(t.Last(origin)))
	}
	return until
}

// Missing returns the number of dots of s that are not in t.
func (s *Set) Missing(t *Set) uint64 {
	var missing uint64
	for origin, ours := range s.counters {
		missing += ours.countMissing(t.counters[origin])
	}
	return missing
}

// Last returns the highest counter of origin in s, or 0 if there is none.
func (s *Set) Last(origin uint64) uint64 {
	r := s.counters[origin]
	return max(r.base, r.beyond.lastCounter())
}

// Origins returns the origins of s in ascending order.
func (s *Set) Origins() []uint64 { return slices.Sorted(maps.Keys(s.counters)) }

// Counters returns the counters of origin in s as text, such as "1-17,20", or "" if there are none.
// [Set.ParseCounters] parses this format.
func (s *Set) Counters(origin uint64) string {
	var b []byte
	for first, last := range s.counters[origin].yieldRanges {
		if len(b) > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendUint(b, first, 10)
		if last > first {
			b = append(b, '-')
			b = strconv.AppendUint(b, last, 10)
		}
	}
	return string(b)
}

// String returns a human-readable form of s: a space-separated list of "origin:counters" with the
// origins in hexadecimal.
func (s *Set) String() string {
	var parts []string
	for _, origin := range s.Origins() {
		parts = append(parts, strconv.FormatUint(origin, 16)+":"+s.Counters(origin))
	}
	return strings.Join(parts, " ")
}

// Clone returns an independent copy of s. The cost is proportional to the number of origins,
// regardless of the number of ranges.
func (s *Set) Clone() *Set {
	return &Set{counters: maps.Clone(s.counters), hash: s.hash}
}

// Equal reports whether s and t hold the same dots.
func (s *Set) Equal(t *Set) bool {
	return s.hash == t.hash && maps.EqualFunc(s.counters, t.counters, counterSet.isSame)
}

// Hash returns a hash of s in constant time. Equal sets have equal hashes. Different sets collide
// with a probability of 2^-63, unless the dots were chosen adversarially. The hash of a set with
// gaps may differ between releases; see Checksum.
func (s *Set) Hash() uint64 { return s.hash }

// Checksum is like Hash, but is stable across releases, so that nodes can compare their sets. The
// cost is proportional to the number of origins and ranges.
func (s *Set) Checksum() (sum uint64) {
	for origin, r := range s.counters {
		sum ^= r.legacyHash(origin)
	}
	return sum
}

// setCounters replaces the counters of origin by r.
func (s *Set) setCounters(origin uint64, r counterSet) {
	s.hash ^= s.counters[origin].hashOrigin(origin) ^ r.hashOrigin(origin)
	if s.counters == nil {
		s.counters = make(map[uint64]counterSet)
	}
	s.counters[origin] = r
	if r == (counterSet{}) {
		delete(s.counters, origin)
	}
	if len(s.counters) == 0 {
		s.counters = nil // so that equal sets are deeply equal
	}
}

// isSame reports whether r and t have the same counters.
func (r counterSet) isSame(t counterSet) bool {
	return r.base == t.base && r.beyond.isSame(t.beyond)
}

func (r counterSet) hasCounter(counter uint64) bool {
	if counter <= r.base {
		return counter > 0
	}
	return r.beyond.hasCounter(counter)
}

// withCounter returns r with counter added. r must not contain it.
func (r counterSet) withCounter(counter uint64) counterSet {
	if counter-1 > r.base {
		return counterSet{r.base, r.beyond.toggleRange(counter, counter)}
	}
	return counterSet{counter, r.beyond}.extendBase() // the common case: counter is base+1
}

// extendBase merges the first range of r into the base if the two are adjacent.
func (r counterSet) extendBase() counterSet {
	if r.beyond == nil {
		return r
	}
	for first, last := range r.beyond.yieldRanges {
		if first-1 == r.base {
			return counterSet{last, r.beyond.toggleRange(first, last)}
		}
		break
	}
	return r
}

// fromEdges is the inverse of allEdges.
func fromEdges(all *edgeTree) counterSet { return counterSet{beyond: all}.extendBase() }

// allEdges returns the counters of r, base included.
func (r counterSet) allEdges() *edgeTree {
	if r.base == 0 {
		return r.beyond
	}
	return r.beyond.toggleRange(1, r.base)
}

// yieldRanges yields the ranges of r, base included.
func (r counterSet) yieldRanges(yield func(first, last uint64) bool) {
	if r.base == 0 || yield(1, r.base) {
		r.beyond.yieldRanges(yield)
	}
}

// upTo returns the counters of r up to end.
func (r counterSet) upTo(end uint64) counterSet {
	var b builder
	for first, last := range r.yieldRanges {
		if first > end {
			break
		}
		b.addRange(first, min(last, end))
	}
	return fromEdges(b.build())
}

// uniteWith returns the counters of r and t.
func (r counterSet) uniteWith(t counterSet) counterSet {
	if r.beyond == nil && t.beyond == nil {
		return counterSet{base: max(r.base, t.base)}
	}
	return fromEdges(uniteTrees(r.allEdges(), t.allEdges(), false, false))
}

// without returns the counters of r that are not in t. It computes them as the complement of the
// union of t and the complement of r.
func (r counterSet) without(t counterSet) counterSet {
	others := r.allEdges().toggleRange(1, math.MaxUint64)
	return fromEdges(uniteTrees(others, t.allEdges(), false, false).toggleRange(1, math.MaxUint64))
}

// countMissing returns how many counters of r are not in t.
func (r counterSet) countMissing(t counterSet) uint64 {
	if r.beyond == nil && t.beyond == nil {
		return r.base - min(r.base, t.base)
	}
	theirs := t.allEdges()
	both := uniteTrees(r.allEdges(), theirs, false, false)
	if both == theirs {
		return 0
	}
	return both.countAll() - theirs.countAll()
}

// hashOrigin mixes origin and counters with the finalizer of SplitMix64 (Steele et al., 2014). It
// returns 0 if there are no counters.
func (r counterSet) hashOrigin(origin uint64) uint64 {
	if r == (counterSet{}) {
		return 0
	}
	h := mixBits(mixBits(origin) ^ r.base)
	if r.beyond != nil {
		h = mixBits(h ^ r.beyond.hashEdges()&^1)
	}
	return h
}

// legacyHash is like hashOrigin, but its result is the same in all releases.
func (r counterSet) legacyHash(origin uint64) uint64 {
	h := mixBits(mixBits(origin) ^ r.base)
	for first, last := range r.beyond.yieldRanges {
		h = mixBits(h ^ first)
		h = mixBits(h ^ last)
	}
	return h
}

func mixBits(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
