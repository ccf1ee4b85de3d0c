package history

import (
	"math"
)

// CheckCollections returns the violations in the history of a [Collections] workload. final is the
// result of [Collections.Final] after all operations have finished.
//
//   - Every acknowledged member is popped or still there, except for one per pop with an unknown
//     outcome.
//   - No member is seen twice, and none is seen that was rejected or never sent.
//   - A list keeps the order of its pushes, and is not reported empty while it has an element.
//   - The increments of a score are linearizable.
func CheckCollections(operations []Operation, final map[string][]uint64) []Violation {
	var wrong []Violation
	byKey := map[string][]Operation{}
	for _, o := range operations {
		byKey[o.Key] = append(byKey[o.Key], o)
		if o.Note != "" {
			wrong = append(wrong, Violationf(InvalidResponse, "%v: %s", o, o.Note))
		}
	}
	for key, past := range byKey {
		k := newKeyChecker(key, past, Circumstances{})
		if key == sortedSetKey {
			k.c.Final = map[string]Found{}
			for _, score := range final[key] {
				k.c.Final[key] = Found{Value: score}
			}
			k.checkCounts()
		} else {
			k.checkMembers(final[key])
		}
		wrong = append(wrong, k.wrong...)
	}
	Sort(wrong)
	return wrong
}

// checkMembers matches the inserts of a key with its pops. The final members count as popped at the
// end.
func (k *keyChecker) checkMembers(final []uint64) {
	for _, member := range final {
		k.past = append(k.past, Operation{
			Kind: Pop, Key: k.key, Value: member, Start: math.MaxInt64, End: math.MaxInt64, Outcome: Done,
		})
	}
	inserts := map[uint64]Operation{}
	pops := map[uint64]Operation{}
	unknownPops := 0
	for _, o := range k.past {
		switch earlier, isSeen := pops[o.Value]; {
		case o.Kind == Insert:
			inserts[o.Value] = o
		case o.Outcome == Unknown:
			unknownPops++
		case o.Outcome == Done && isSeen:
			k.report(AppliedTwice, "%v: the member was already popped by %v", o, earlier)
		case o.Outcome == Done:
			pops[o.Value] = o
		}
	}
	for member, pop := range pops {
		if insert, isSent := inserts[member]; !isSent || insert.Outcome == Refused || pop.End < insert.Start {
			k.report(PhantomValue, "%v: no accepted command had added this member", pop)
		}
	}
	var missing []Operation
	for member, insert := range inserts {
		if pop, isSeen := pops[member]; insert.Outcome == Done && !isSeen {
			missing = append(missing, insert)
		} else if insert.Outcome == Done {
			k.checkNotOvertaken(insert, pop, inserts)
		}
	}
	if len(missing) > unknownPops {
		k.report(LostWrite, "%d acknowledged members are lost, and only %d pops had an unknown outcome; one is %v",
			len(missing), unknownPops, missing[0])
	}
}

// checkNotOvertaken examines the pops that ran while an element was certainly in the list, which is
// after its insert and before its pop. They must have returned an element that may have been ahead
// of it.
func (k *keyChecker) checkNotOvertaken(insert, pop Operation, inserts map[uint64]Operation) {
	for _, o := range k.past {
		switch {
		case o.Kind != Pop || o.End >= pop.Start:
		case o.Outcome == Absent && o.Start > insert.End, o.Outcome == Done && inserts[o.Value].Start > insert.End:
			k.report(NotLinearizable, "%v: skipped the element of %v", o, insert)
			return
		}
	}
}
