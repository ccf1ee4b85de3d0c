package collections

import (
	"cmp"
	"math"
	"slices"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/histories"
)

// Check returns the violations in the history of a [Workload]. final is the
// result of [Workload.Final] after all operations have finished.
//
//   - Every acknowledged member is popped or still there, except for one per pop with an unknown
//     outcome.
//   - No member is seen twice, and none is seen that was rejected or never sent.
//   - A list keeps the order of its pushes, and is not reported empty while it has an element.
//   - The increments of a score are linearizable.
func Check(operations []history.Operation, final map[string][]uint64) []history.Violation {
	var wrong []history.Violation
	byKey := map[string][]history.Operation{}
	for _, o := range operations {
		byKey[o.Key] = append(byKey[o.Key], o)
	}
	for key, past := range byKey {
		if key == sortedSetKey {
			wrong = append(wrong, checkScore(past, final[key])...)
			continue
		}
		slices.SortFunc(past, func(a, b history.Operation) int { return cmp.Compare(a.Start, b.Start) })
		k := &keyChecker{key: key, past: past}
		k.checkMembers(final[key])
		wrong = append(wrong, k.wrong...)
	}
	history.Sort(wrong)
	return wrong
}

// checkScore checks the increments of the score like those of a counter. final has at most one element.
func checkScore(past []history.Operation, final []uint64) []history.Violation {
	const counters = "n" // the letter of the setting whose keys are only incremented
	for i := range past {
		past[i].Setting = counters
	}
	found := map[string]histories.Found{}
	for _, score := range final {
		found[sortedSetKey] = histories.Found{Value: score}
	}
	return histories.Check(past, histories.Circumstances{Final: found})
}

// keyChecker checks the operations on a hash, set or list.
type keyChecker struct {
	key   string
	past  []history.Operation // sorted by start time
	wrong []history.Violation
}

func (k *keyChecker) report(anomaly history.Anomaly, format string, args ...any) {
	k.wrong = append(k.wrong, history.Violationf(anomaly, format, args...))
}

// checkMembers matches the inserts of a key with its pops. The final members count as popped at the
// end.
func (k *keyChecker) checkMembers(final []uint64) {
	for _, member := range final {
		k.past = append(k.past, history.Operation{
			Kind: Pop, Key: k.key, Value: member, Start: math.MaxInt64, End: math.MaxInt64, Outcome: history.Done,
		})
	}
	inserts := map[uint64]history.Operation{}
	pops := map[uint64]history.Operation{}
	unknownPops := 0
	for _, o := range k.past {
		if o.Note != "" {
			k.report(history.InvalidResponse, "%v: %s", o, o.Note)
		}
		switch earlier, isSeen := pops[o.Value]; {
		case o.Kind == Insert:
			inserts[o.Value] = o
		case o.Outcome == history.Unknown:
			unknownPops++
		case o.Outcome == history.Done && isSeen:
			k.report(history.AppliedTwice, "%v: the member was already popped by %v", o, earlier)
		case o.Outcome == history.Done:
			pops[o.Value] = o
		}
	}
	for member, pop := range pops {
		if insert, isSent := inserts[member]; !isSent || insert.Outcome == history.Refused || pop.End < insert.Start {
			k.report(history.PhantomValue, "%v: no accepted command had added this member", pop)
		}
	}
	var missing []history.Operation
	for member, insert := range inserts {
		if pop, isSeen := pops[member]; insert.Outcome == history.Done && !isSeen {
			missing = append(missing, insert)
		} else if insert.Outcome == history.Done {
			k.checkNotOvertaken(insert, pop, inserts)
		}
	}
	if len(missing) > unknownPops {
		k.report(history.LostWrite,
			"%d acknowledged members are lost, and only %d pops had an unknown outcome; one is %v",
			len(missing), unknownPops, missing[0])
	}
}

// checkNotOvertaken examines the pops that ran while an element was certainly in the list, which is
// after its insert and before its pop. They must have returned an element that may have been ahead
// of it.
func (k *keyChecker) checkNotOvertaken(insert, pop history.Operation, inserts map[uint64]history.Operation) {
	for _, o := range k.past {
		switch {
		case o.Kind != Pop || o.End >= pop.Start:
		case o.Outcome == history.Absent && o.Start > insert.End,
			o.Outcome == history.Done && inserts[o.Value].Start > insert.End:
			k.report(history.NotLinearizable, "%v: skipped the element of %v", o, insert)
			return
		}
	}
}
