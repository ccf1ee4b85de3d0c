package index

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication"
)

// withRuns returns an index with alternating runs of values and tombstones of the given lengths.
func withRuns(lengths ...int) *Index {
	x := New(0, nil)
	x.FinishLoading()()
	n := 0
	for run, length := range lengths {
		for range length {
			n++
			x.Set(Entry{Key: fmt.Sprintf("9/%05d", n), Meta: replication.Meta{Version: at(n), Deleted: run%2 == 1}})
		}
	}
	return x
}

// allValues calls RangeValues until it is complete.
func allValues(t rapid.TB, x *Index, span replication.Span) (values []replication.Entry, calls int) {
	for more := true; more; calls++ {
		found, known := x.RangeValues(span)
		if err := span.ValidateResult(found); err != nil || !known {
			t.Fatalf("got %v, %t for %+v: %v", found, known, span, err)
		}
		if more = found.More; more {
			span.After = found.Entries[len(found.Entries)-1].Key
		}
		values = append(values, slices.DeleteFunc(found.Entries, isTombstone)...)
	}
	return values, calls
}

func isTombstone(e replication.Entry) bool { return e.Deleted }

func TestRangeValuesIsRangeWithoutTombstones(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		x := withRuns(rapid.SliceOfN(rapid.SampledFrom([]int{0, 1, 2, 40, 600}), 0, 6).Draw(t, "runs")...)
		span := replication.Span{
			Prefix: rapid.SampledFrom([]string{"9/", "9/000", "9/006", "8/", "a"}).Draw(t, "prefix"),
			After:  rapid.SampledFrom([]string{"", "9/00001", "9/00256", "9/007", "z"}).Draw(t, "after"),
			Limit:  math.MaxInt,
		}
		all, _ := x.Range(span)
		span.Limit = rapid.IntRange(1, 100).Draw(t, "limit")
		if got, _ := allValues(t, x, span); !slices.Equal(got, slices.DeleteFunc(all.Entries, isTombstone)) {
			t.Fatalf("got %v, want the values of %v", got, all.Entries)
		}
	})
}

func TestRangeValuesVisitsFewCellsAtATime(t *testing.T) {
	span := replication.Span{Prefix: "9/", Limit: replication.MaxSpan}
	if values, calls := allValues(t, withRuns(1, 3*maxVisits, 1), span); len(values) != 2 || calls != 1 {
		t.Errorf("got %d values in %d calls, want 2 in a call that skips whole blocks", len(values), calls)
	}
	const runs = 3 * maxVisits / 100
	if values, calls := allValues(t, withRuns(slices.Repeat([]int{1, 99}, runs)...), span); len(values) != runs || calls != 3 {
		t.Errorf("got %d scattered values in %d calls, want %d in 3", len(values), calls, runs)
	}
}

func TestRangeValuesDoesNotTrustDamage(t *testing.T) {
	span := replication.Span{Prefix: "9/", Limit: 10}
	damaged, unreadable := withRuns(3), withRuns(3)
	damaged.Set(Entry{Key: "9/00002", Meta: value(2), Damaged: true})
	unreadable.SetUnreadable("file")
	for name, x := range map[string]*Index{"a damaged value": damaged, "an unreadable file": unreadable} {
		if _, known := x.RangeValues(span); known {
			t.Errorf("the range is known despite %s", name)
		}
	}
}
