package history

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/protocol7/snakes/replication/version"
)

// register is the sequential specification of a key. Its state is the value's number, 0 if absent.
var register = (&porcupine.NondeterministicModel{
	Init: func() []any { return []any{uint64(0)} },
	Step: func(state, input, _ any) []any {
		o := input.(Operation)
		switch {
		case o.Kind == Get && state.(uint64) == o.Value:
			return []any{state}
		case o.Kind == Get:
			return nil
		case o.Conditional && state.(uint64) != o.Expected && o.Outcome == Done:
			return nil
		case o.Conditional && state.(uint64) != o.Expected:
			return []any{state}
		case o.Conditional && o.Outcome != Done:
			return []any{state, o.Value}
		case o.Note == perhaps:
			return []any{state, o.Value}
		}
		return []any{o.Value}
	},
}).ToModel()

// perhaps is the Note of a write that may or may not have taken effect.
const perhaps = "perhaps"

// isLinearizable reports whether a key's operations have an order in which each takes effect
// between its start and its end. A write with an unknown outcome may take effect at any later time,
// or never.
func isLinearizable(past []Operation, limit time.Duration) porcupine.CheckResult {
	var all []porcupine.Operation
	found := seenOf(past)
	for _, o := range past {
		end := int64(o.End)
		switch {
		case o.Outcome == Refused, o.Kind == Get && !o.Answered():
			continue
		case o.Outcome == Unknown && o.Kind == Put && !found[o.Value]:
			continue // no client saw it, so it need not have happened
		case o.Outcome == Unknown:
			end = math.MaxInt64
		}
		all = append(all, porcupine.Operation{ClientId: o.Client, Input: o, Call: int64(o.Start), Return: end})
	}
	if len(all) == 0 {
		return porcupine.Ok
	}
	return porcupine.CheckOperationsTimeout(register, all, limit)
}

// seenOf returns the values that are known to have been stored. A read returned them, or a
// conditional write replaced them that was itself acknowledged or seen.
func seenOf(past []Operation) map[uint64]bool {
	found := map[uint64]bool{}
	for _, o := range past {
		if o.Kind == Get && o.Answered() {
			found[o.Value] = true
		}
	}
	for _, o := range slices.Backward(past) { // a replaced value was written earlier
		if o.Conditional && (o.Outcome == Done || o.Outcome == Unknown && found[o.Value]) {
			found[o.Expected] = true
		}
	}
	return found
}

// splitByVersion splits each write that was seen under two versions into two concurrent writes of
// different values. A write that wrongly gets a second version can be
// read, be overwritten, and reappear. Deletes do not show their versions, so each may count twice.
func splitByVersion(past []Operation) []Operation {
	if Settings[past[0].Setting].Redis {
		return duplicateWrites(past)
	}
	number := map[version.Version]uint64{} // a unique number for each version
	versions := map[uint64][]version.Version{}
	at := func(value uint64, v version.Version) {
		if !v.IsZero() && number[v] == 0 {
			number[v] = uint64(len(number) + 1)
			versions[value] = append(versions[value], v)
		}
	}
	for _, o := range past {
		if o.Outcome == Done && o.Kind != Remove {
			at(o.Value, o.Version)
		}
		at(o.Expected, o.After) // the response that reported this version may be marked unknown
	}
	var split []Operation
	for _, o := range past {
		if o.Kind != Put {
			o.Value = number[o.Version]
			split = append(split, o)
			if o.Kind == Remove {
				o.Note = perhaps
				split = append(split, o)
			}
			continue
		}
		o.Expected = number[o.After]
		for _, v := range versions[o.Value] {
			o.Value = number[v]
			split = append(split, o)
			// Further versions of a conditional write come from a client that found the write and
			// repeated it at an unknown time.
			o.Expected = o.Value
			o.Outcome = Unknown
		}
	}
	return split
}

// duplicateWrites is splitByVersion for operations without versions, where each write may count
// twice.
func duplicateWrites(past []Operation) []Operation {
	var split []Operation
	for _, o := range past {
		split = append(split, o)
		if o.Kind != Get {
			o.Note = perhaps
			split = append(split, o)
		}
	}
	return split
}

const (
	// exampleLimit limits the search for a small counterexample, and tryLimit each of its steps.
	exampleLimit = 5 * time.Second
	tryLimit     = 200 * time.Millisecond
)

// counterExample returns a small subset of a key's operations that is not linearizable either.
//
// It removes operations by bisection. A put is only removed together with the reads of its value,
// so that no read returns a value that was never written. Deletes are included if the rest needs
// them.
func counterExample(past []Operation) string {
	parts := map[string][]Operation{}
	var deletes []Operation
	for i, o := range past {
		switch {
		case o.Kind == Remove:
			deletes = append(deletes, o)
		case o.Value == 0:
			parts[fmt.Sprintf("operation %d", i)] = []Operation{o}
		default:
			part := fmt.Sprintf("value %d", o.Value)
			parts[part] = append(parts[part], o)
		}
	}
	kept := slices.Sorted(maps.Keys(parts))
	all := func(names []string) (part []Operation) {
		for _, name := range names {
			part = append(part, parts[name]...)
		}
		return part
	}
	began := time.Now()
	for size := len(kept) / 2; size > 0; size /= 2 {
		for at := 0; at < len(kept) && time.Since(began) < exampleLimit; {
			less := slices.Concat(kept[:at], kept[min(at+size, len(kept)):])
			if isLinearizable(dropOrphanConditions(append(all(less), deletes...)), tryLimit) == porcupine.Illegal {
				kept = less
			} else {
				at += size
			}
		}
	}
	example := all(kept)
	first := time.Duration(math.MaxInt64)
	last := time.Duration(0)
	for _, o := range example {
		first = min(first, o.Start)
		last = max(last, o.End)
	}
	needsDeletes := isLinearizable(dropOrphanConditions(slices.Clone(example)), tryLimit) != porcupine.Illegal ||
		slices.ContainsFunc(example, func(o Operation) bool { return o.Value == 0 })
	if needsDeletes {
		for _, o := range deletes {
			if o.mayHaveWritten() && o.End > first && o.Start < last { // no others can matter to a reader
				example = append(example, o)
			}
		}
	}
	slices.SortFunc(example, func(a, b Operation) int { return cmp.Compare(a.Start, b.Start) })
	var text strings.Builder
	for _, o := range example {
		fmt.Fprintln(&text, o)
	}
	return text.String()
}

// dropOrphanConditions makes those puts in part unconditional whose expected value is not written
// in part.
func dropOrphanConditions(part []Operation) []Operation {
	there := map[uint64]bool{}
	for _, o := range part {
		there[o.Value] = there[o.Value] || o.Kind == Put
	}
	for i, o := range part {
		part[i].Conditional = o.Conditional && there[o.Expected]
	}
	return part
}

// Order is the result of checking keys for linearizability.
type Order struct {
	// Wrong has a counterexample for each key that is not linearizable even if plain writes may
	// take effect twice.
	Wrong []Violation
	// Twice has one for each other key that is not linearizable.
	Twice []Violation
	// Undecided is the number of keys whose check timed out.
	Undecided int
}

// Violations returns the counterexamples that break the cluster's guarantees.
func (o Order) Violations() []Violation {
	return slices.Concat(o.Wrong, o.Twice)
}

// OrderOf checks each key of a setting for linearizability. limit is the timeout of one search.
func OrderOf(operations []Operation, letter string, limit time.Duration) (found Order) {
	setting := Settings[letter]
	byKey := map[string][]Operation{}
	for _, o := range operations {
		if o.Setting == letter && !setting.Counts { // see checkCounts
			byKey[o.Key] = append(byKey[o.Key], o)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		past := byKey[key]
		strict := setting.search(past, false, limit)
		twice := porcupine.Ok
		if strict == porcupine.Illegal {
			twice = setting.search(past, true, limit)
		}
		if strict == porcupine.Unknown || twice == porcupine.Unknown {
			found.Undecided++
		}
		switch {
		case twice == porcupine.Illegal:
			found.Wrong = append(found.Wrong, setting.explain(past, NotLinearizable, "is not linearizable"))
		case strict == porcupine.Illegal:
			const verdict = "is not linearizable; a write may have taken effect twice"
			found.Twice = append(found.Twice, setting.explain(past, AppliedTwice, verdict))
		}
	}
	return found
}

// search looks for a linearization of one key's operations. With twice, plain writes may take
// effect twice.
func (s Setting) search(past []Operation, twice bool, limit time.Duration) porcupine.CheckResult {
	switch {
	case s.Mixed:
		all := mixedOperations(past, twice)
		if len(all) == 0 {
			return porcupine.Ok
		}
		return porcupine.CheckOperationsTimeout(mixedModel, all, limit)
	case twice:
		return isLinearizable(splitByVersion(past), limit)
	}
	return isLinearizable(past, limit)
}

// explain returns a violation with a counterexample for a key that is not linearizable.
func (s Setting) explain(past []Operation, anomaly Anomaly, verdict string) Violation {
	example := counterExample
	if s.Mixed {
		example = mixedCounterExample
	}
	return Violationf(anomaly, "%s (%v) %s:\n%s", past[0].Key, s, verdict, example(past))
}
