package seen

import "iter"

// All yields each origin of s and its last counter, in no particular order.
func (s *Set) All() iter.Seq2[uint64, uint64] {
	return func(yield func(origin, last uint64) bool) {
		for origin := range s.counters {
			if !yield(origin, s.Last(origin)) {
				return
			}
		}
	}
}

// Gapped yields the origins for which s lacks a dot below the last dot, in no particular order.
func (s *Set) Gapped() iter.Seq[uint64] {
	return func(yield func(origin uint64) bool) {
		for origin, r := range s.counters {
			if r.beyond != nil && !yield(origin) {
				return
			}
		}
	}
}

// Agrees reports whether s and t contain the same dots of origin.
func (s *Set) Agrees(t *Set, origin uint64) bool {
	return s.counters[origin].isSame(t.counters[origin])
}

// Cut removes the dots of origin after last from s. Use it only on copies, because a node's seen
// set must never shrink.
func (s *Set) Cut(origin, last uint64) { s.setCounters(origin, s.counters[origin].upTo(last)) }
