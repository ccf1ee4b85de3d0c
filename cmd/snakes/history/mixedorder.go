package history

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// mixedState is the state of a mixed key during the search for a linearization.
//
// An increment or deletion with an unknown outcome may take effect at any later time, or never.
// Trying every position for each would make the search exponential. They are interchangeable, so
// the state counts them instead, and spends them when an observation cannot be explained otherwise.
type mixedState struct {
	value         uint64 // 0 if the key is absent
	adds, deletes uint64 // with an unknown outcome, started and not yet spent
}

// observe returns the state in which the key has the given value, and false if there is none.
func (s mixedState) observe(value uint64) (mixedState, bool) {
	if value < s.value || origin(value) != origin(s.value) {
		if origin(value) != 0 || s.deletes == 0 {
			return s, false
		}
		s.value = 0
		s.deletes--
	}
	missing := value - s.value
	if missing > s.adds {
		return s, false
	}
	s.value = value
	s.adds = s.adds - missing
	return s, true
}

// origin returns the written value that a number derives from by increments, or 0 if the increments
// began at an absent key.
func origin(value uint64) uint64 { return value - value%valueSpacing }

// observed returns the value that the key had just before o, if o shows it.
func (o Operation) observed() (value uint64, ok bool) {
	switch {
	case o.Kind == Put && o.Outcome == Refused:
		return o.Existing, o.Existing != 0
	case o.Kind == Put:
		return o.Expected, o.Conditional
	case o.Kind == Add:
		return o.Value - 1, o.Outcome == Done
	}
	return o.Value, o.Kind != Remove && o.Answered()
}

// step returns the state after o, and false if o is impossible in s.
func (s mixedState) step(o Operation) (mixedState, bool) {
	if value, ok := o.observed(); ok {
		if s, ok = s.observe(value); !ok {
			return s, false
		}
	}
	switch {
	case o.Kind == Get, o.Outcome == Refused:
	case o.Kind == Put, o.Kind == Add && o.Outcome == Done:
		s.value = o.Value
	case o.Kind == Add:
		s.adds++
	case o.Outcome == Unknown:
		s.deletes++
	default:
		s.value = 0
	}
	return s, true
}

// mixedModel is the sequential specification of a mixed key.
var mixedModel = (&porcupine.NondeterministicModel{
	Init: func() []any { return []any{mixedState{}} },
	Step: func(state, input, _ any) []any {
		o := input.(Operation)
		next, ok := state.(mixedState).step(o)
		switch {
		case !ok:
			return nil
		case o.Note == perhaps:
			return []any{state, next}
		}
		return []any{next}
	},
}).ToModel()

// mixedOperations returns the operations of a mixed key that constrain its order. With twice, each
// plain write may take effect a second time.
func mixedOperations(past []Operation, twice bool) []porcupine.Operation {
	firstSeen := firstSightings(past)
	var all []porcupine.Operation
	for _, o := range past {
		_, observes := o.observed()
		seenAt, isSeen := firstSeen[o.Value]
		end := o.End
		lastEnd := o.End
		switch {
		case o.Outcome == Refused || o.Kind == Get:
			if !observes {
				continue
			}
		case o.Outcome != Unknown:
		case o.Kind != Put:
			end = o.Start // see mixedState
			lastEnd = o.Start
		case !isSeen:
			continue // it need not have happened
		default:
			end = max(o.Start, seenAt)
			lastEnd = math.MaxInt64
		}
		all = append(all, porcupine.Operation{Input: o, Call: int64(o.Start), Return: int64(end)})
		if twice && o.mayHaveWritten() && (o.Kind == Remove || o.Kind == Put && !o.Conditional) {
			o.Note = perhaps
			all = append(all, porcupine.Operation{Input: o, Call: int64(o.Start), Return: int64(lastEnd)})
		}
	}
	return all
}

// firstSightings returns, for each written value that is known to have taken effect, a time by
// which it had.
func firstSightings(past []Operation) map[uint64]time.Duration {
	first := map[uint64]time.Duration{}
	see := func(value uint64, by time.Duration) {
		if earlier, ok := first[origin(value)]; !ok || by < earlier {
			first[origin(value)] = by
		}
	}
	var doubtful []Operation
	for _, o := range past {
		if value, ok := o.observed(); ok && o.Outcome == Unknown {
			doubtful = append(doubtful, o)
		} else if ok {
			see(value, o.End)
		}
	}
	// A conditional write that was seen has seen the value that it replaced, which was written
	// earlier.
	slices.SortFunc(doubtful, func(a, b Operation) int { return cmp.Compare(b.Start, a.Start) })
	for _, o := range doubtful {
		if by, ok := first[o.Value]; ok {
			see(o.Expected, by)
		}
	}
	return first
}

// exampleContext is how many operations before a violation are shown.
const exampleContext = 6

// mixedCounterExample returns the end of the longest valid order of a mixed key's operations, and
// the operations of which one would have to come next.
func mixedCounterExample(past []Operation) string {
	all := mixedOperations(past, false)
	_, info := porcupine.CheckOperationsVerbose(mixedModel, all, exampleLimit)
	var longest []int
	for _, order := range slices.Concat(info.PartialLinearizations()...) {
		if len(order) > len(longest) {
			longest = order
		}
	}
	var text strings.Builder
	for _, i := range longest[max(0, len(longest)-exampleContext):] {
		fmt.Fprintln(&text, all[i].Input)
	}
	for _, i := range longest {
		all[i].Input = nil
	}
	rest := slices.DeleteFunc(all, func(o porcupine.Operation) bool { return o.Input == nil })
	slices.SortFunc(rest, func(a, b porcupine.Operation) int { return cmp.Compare(a.Return, b.Return) })
	fmt.Fprintln(&text, "None of these operations can come next:")
	for _, o := range rest {
		if o.Call <= rest[0].Return {
			fmt.Fprintln(&text, o.Input)
		}
	}
	return text.String()
}
