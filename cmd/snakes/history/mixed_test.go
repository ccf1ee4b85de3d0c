package history

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/protocol7/snakes/test/support/seed"
)

// The values of the first three puts to a mixed key.
const v1, v2, v3 = 1 * valueSpacing, 2 * valueSpacing, 3 * valueSpacing

// step is an operation on a mixed key from one second to another.
func step(k Kind, value uint64, from, to int, came Outcome) Operation {
	return in("m", op(k, value, 0, from, to, came))[0]
}

// when makes a put conditional on a value, 0 for an absent key.
func when(expected uint64, o Operation) Operation {
	o.Conditional, o.Expected = true, expected
	return o
}

// blockedBy is a SET NX that failed and returned the existing value.
func blockedBy(existing uint64, from, to int) Operation {
	o := when(0, step(Put, v3, from, to, Refused))
	o.Existing = existing
	return o
}

func TestMixedHistories(t *testing.T) {
	const fine, twice, wrong = "linearizable", "twice", "wrong"
	putA := step(Put, v1, 0, 1, Done)
	for name, row := range map[string]struct {
		past []Operation
		want string
	}{
		"every kind in sequence": {[]Operation{
			putA, step(Add, v1+1, 2, 3, Done), blockedBy(v1+1, 4, 5), step(Take, v1+1, 6, 7, Done), step(Take, 0, 8, 9, Absent),
			step(Add, 1, 10, 11, Done), when(1, step(Put, v2, 12, 13, Done)), step(Remove, 0, 14, 15, Done), step(Get, 0, 16, 17, Absent),
		}, fine},
		"an increment misses an acknowledged write": {[]Operation{putA, step(Put, v2, 2, 3, Done), step(Add, v1+1, 4, 5, Done)}, wrong},
		"an increment overlaps that write":          {[]Operation{putA, step(Put, v2, 2, 4, Done), step(Add, v1+1, 3, 5, Done)}, fine},
		"GETDEL misses an acknowledged write":       {[]Operation{putA, step(Put, v2, 2, 3, Done), step(Take, v1, 4, 5, Done)}, wrong},
		"SET NX fails on a deleted value":           {[]Operation{putA, step(Remove, 0, 2, 3, Done), blockedBy(v1, 4, 5)}, wrong},
		"an increment sees an empty key":            {[]Operation{putA, step(Add, 1, 2, 3, Done)}, wrong},
		"SET NX replaces a value":                   {[]Operation{putA, when(0, step(Put, v2, 2, 3, Done))}, wrong},
		"EXEC succeeds after a delete":              {[]Operation{putA, step(Take, v1, 2, 3, Done), when(v1, step(Put, v2, 4, 5, Done))}, wrong},
		"a value is taken twice":                    {[]Operation{putA, step(Take, v1, 2, 5, Done), step(Take, v1, 3, 4, Done)}, wrong},
		"a write undoes a GETDEL that saw it":       {[]Operation{step(Put, v1, 0, 5, Done), step(Take, v1, 1, 2, Done), step(Get, v1, 6, 7, Done)}, twice},
		"a rejected write is seen":                  {[]Operation{step(Put, v1, 0, 1, Refused), step(Get, v1, 2, 3, Done)}, wrong},
		"an unknown write is incremented":           {[]Operation{step(Put, v1, 0, 1, Unknown), step(Get, 0, 2, 3, Absent), step(Add, v1+1, 4, 5, Done)}, fine},
		"an unknown write is seen before it starts": {[]Operation{step(Get, v1, 0, 1, Done), step(Put, v1, 2, 3, Unknown)}, wrong},
		"an unknown increment applies late":         {[]Operation{step(Add, 0, 0, 1, Unknown), step(Put, v1, 2, 3, Done), step(Get, v1+1, 4, 5, Done)}, fine},
		"an unknown increment applies twice":        {[]Operation{putA, step(Add, 0, 2, 3, Unknown), step(Get, v1+2, 4, 5, Done)}, wrong},
		"an unknown GETDEL applies":                 {[]Operation{putA, step(Take, 0, 2, 3, Unknown), step(Add, 1, 4, 5, Done)}, fine},
		"an unknown GETDEL applies twice": {[]Operation{
			putA, step(Take, 0, 2, 3, Unknown), step(Get, 0, 4, 5, Absent), step(Put, v2, 6, 7, Done), step(Get, 0, 8, 9, Absent),
		}, wrong},
		"a chain of unknown writes": {[]Operation{
			step(Put, v1, 0, 1, Unknown), when(v1, step(Put, v2, 2, 3, Unknown)), when(v2, step(Put, v3, 4, 5, Unknown)), step(Get, v3, 6, 7, Done),
		}, fine},
	} {
		found, got := OrderOf(row.past, "m", time.Minute), fine
		switch {
		case len(found.Wrong) > 0:
			got = wrong
		case len(found.Twice) > 0:
			got = twice
		}
		if got != row.want {
			t.Errorf("%s: got %s, want %s: %+v", name, got, row.want, found)
		}
		if violations := found.Violations(); (len(violations) > 0) != (got != fine) {
			t.Errorf("%s: got the violations %q", name, violations)
		}
	}
}

// simulate returns the history of a correct register with overlapping operations, of which some
// have an unknown outcome and may not have happened.
func simulate(random *rand.Rand, length int) (past []Operation) {
	var value uint64
	for i := range length {
		o := step([]Kind{Get, Put, Put, Remove, Add, Take}[random.IntN(6)], 0, 10*i-random.IntN(30), 10*i+random.IntN(30), Done)
		next := value
		switch o.Kind {
		case Put:
			o.Value = uint64(i+1) * valueSpacing
			if next = o.Value; random.IntN(2) == 0 {
				o = when(value, o)
			}
		case Add:
			o.Value, next = value+1, value+1
		case Remove:
			next = 0
		default:
			if o.Value = value; value == 0 {
				o.Outcome = Absent
			}
			if o.Kind == Take {
				next = 0
			}
		}
		if random.IntN(5) == 0 {
			if o.Outcome, o.End = Unknown, o.Start; o.Kind != Put {
				o.Value = 0
			}
			next = []uint64{value, next}[random.IntN(2)]
		}
		past, value = append(past, o), next
	}
	return past
}

// Dozens of unknown outcomes neither cause a false alarm nor hide a violation.
func TestSimulatedMixedHistories(t *testing.T) {
	for seed := range seed.Series(30) {
		past := simulate(rand.New(rand.NewPCG(seed, 0)), 120)
		if found := OrderOf(past, "m", time.Minute); len(found.Violations())+found.Undecided > 0 {
			t.Fatalf("seed %d: a correct history gives %+v", seed, found)
		}
		early := slices.IndexFunc(past, func(o Operation) bool { return o.Kind == Put && o.Outcome == Done })
		stale := step(Take, past[early].Value, 3000, 3001, Done)
		past = append(past, stale)
		if got := Settings["m"].search(past, false, time.Minute); got != porcupine.Illegal {
			t.Fatalf("seed %d: a history with a stale GETDEL is %v", seed, got)
		}
		if got := mixedCounterExample(past); !strings.HasSuffix(got, "can come next:\n"+stale.String()+"\n") {
			t.Fatalf("seed %d: the counterexample does not end with the stale GETDEL:\n%s", seed, got)
		}
	}
}
