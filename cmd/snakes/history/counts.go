package history

import (
	"cmp"
	"slices"
	"time"
)

// checkCounts verifies that the increments of a counter are linearizable: each acknowledged
// increment counts exactly once, and each with an unknown outcome at most once.
//
// The results determine the order of the acknowledged increments. Gaps between the results must be
// covered by increments with an unknown outcome that had started by then.
func (k *keyChecker) checkCounts() {
	var known []Operation
	var unknown []time.Duration // their start times, in ascending order
	for _, o := range k.past {
		switch {
		case o.Kind == Add && o.Outcome == Done, o.Kind == Get && o.Answered():
			known = append(known, o)
		case o.Kind == Add && o.Outcome == Unknown:
			unknown = append(unknown, o.Start)
		}
	}
	slices.SortFunc(known, func(a, b Operation) int { // a read follows the increment that produced its result
		return cmp.Or(
			cmp.Compare(a.Value, b.Value),
			cmp.Compare(a.Kind, b.Kind), // Add sorts before Get
			cmp.Compare(a.Start, b.Start),
		)
	})
	var acknowledged uint64
	var last Operation   // the previous increment
	var latest Operation // the operation with the latest start so far
	for _, o := range known {
		if o.Kind == Add {
			acknowledged++
			if acknowledged > 1 && last.Value == o.Value {
				k.report(LostWrite, "%v: returned the same number as %v", o, last)
			}
			last = o
		}
		if o.End < latest.Start {
			k.report(LostWrite, "%v: an increment is missing, because this operation had already finished: %v",
				latest, o)
		}
		if o.Start > latest.Start {
			latest = o
		}
		begun, _ := slices.BinarySearch(unknown, o.End) // those that started before o finished
		if o.Value > acknowledged+uint64(begun) {
			k.report(AppliedTwice, "%v: an increment was applied twice: %d were acknowledged up to this number, "+
				"and %d more had an unknown outcome", o, acknowledged, begun)
			return // all later results would be reported too
		}
	}
}
