package version_test

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication/version"
)

// after returns a version that a clock could issue up to gap after v.
func after(t *rapid.T, v version.Version, gap time.Duration) version.Version {
	next := version.Version{Timestamp: v.Later(), Origin: rapid.Uint64Range(1, 3).Draw(t, "origin"), Counter: v.Counter + 1}
	if more := rapid.Int64Range(0, int64(gap)).Draw(t, "gap"); more > 0 {
		next.Timestamp = version.Timestamp{Wall: next.Wall + more}
	}
	return next
}

var start = version.Version{Wall: 1 << 60, Origin: 1, Counter: 1}

// The history of a key is a random sequence of plain writes and updates. Each write may also be lost,
// so that the next update derives from the record before it.
func TestRecordIncludesExactlyThePlainWritesUpToItsRoot(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		current, newest := start, start
		var writes []version.Version
		root := -1 // index in writes
		for range rapid.IntRange(1, 12).Draw(t, "steps") {
			next := after(t, newest, rapid.SampledFrom([]time.Duration{0, 3 * time.Microsecond, 30 * time.Second}).Draw(t, "scale"))
			if rapid.Bool().Draw(t, "is update") {
				ballot := next.AsBallot()
				current = ballot.DerivedFrom(current)
				if ballot.Floor().Compare(newest) <= 0 || current.Compare(ballot.Floor()) < 0 || current.Next().Compare(ballot.Timestamp) >= 0 {
					t.Fatalf("after %v, ballot %v has the floor %v and the record %v", newest, ballot, ballot.Floor(), current)
				}
				newest = ballot
			} else {
				newest = next.AsRoot(newest.Timestamp)
				if writes = append(writes, newest); rapid.Bool().Draw(t, "is stored") {
					current, root = newest, len(writes)-1
				}
			}
			for i, w := range writes {
				if included, known := current.Includes(w); !known || included != (i <= root) {
					t.Fatalf("%v includes write %d at %v: %t, known %t; its root is write %d", current, i, w, included, known, root)
				}
			}
		}
	})
}

func TestRootThatIsTooOldIsUnknownOnlyForOlderWrites(t *testing.T) {
	write := start.AsRoot(start.Timestamp)
	hourLater := write
	hourLater.Wall += int64(time.Hour)
	recent := hourLater.AsRoot(hourLater.Timestamp)
	record := recent.AsBallot().DerivedFrom(write)
	if included, known := record.Includes(write); included || known {
		t.Errorf("old write: included %t, known %t, want neither", included, known)
	}
	if included, known := record.Includes(recent); included || !known {
		t.Errorf("recent write: included %t, known %t, want known not to be included", included, known)
	}
}

func TestNoOtherWriteFallsIntoTheRangeOfABallot(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ballot := after(t, start, 2*time.Microsecond).AsBallot()
		record := ballot.DerivedFrom(start)
		for _, other := range []version.Version{
			after(t, start, 2*time.Microsecond).AsRoot(start.Timestamp), after(t, start, 2*time.Microsecond), after(t, record, 0),
		} {
			if other.Compare(ballot.Floor()) >= 0 && other.Compare(ballot) <= 0 {
				t.Fatalf("%v is between %v and %v", other, ballot.Floor(), ballot)
			}
		}
	})
}
