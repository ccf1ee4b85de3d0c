package seen_test

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication/version"
)

func TestOriginsMatchAReferenceSet(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b := generate(t, "a"), generate(t, "b")
		sa, sb := a.set(), b.set()
		lasts, gapped := map[uint64]uint64{}, map[uint64]bool{}
		for _, origin := range sa.Origins() {
			lasts[origin] = sa.Last(origin)
			for first := range sa.Gaps(origin) {
				if first < lasts[origin] {
					gapped[origin] = true
				}
			}
			if got, want := sa.Agrees(sb, origin), sa.Counters(origin) == sb.Counters(origin); got != want {
				t.Fatalf("%v agrees with %v on %d: got %v, want %v", sa, sb, origin, got, want)
			}
		}
		if got := maps.Collect(sa.All()); !maps.Equal(got, lasts) {
			t.Fatalf("last counters of %v: got %v", sa, got)
		}
		if got := slices.Sorted(sa.Gapped()); !slices.Equal(got, slices.Sorted(maps.Keys(gapped))) {
			t.Fatalf("origins with gaps of %v: got %v", sa, got)
		}
		origin, last := rapid.Uint64Range(1, 4).Draw(t, "origin"), rapid.Uint64Range(0, 13).Draw(t, "last")
		maps.DeleteFunc(a, func(d version.Dot, _ bool) bool { return d.Origin == origin && d.Counter > last })
		sa.Cut(origin, last)
		if want := a.set(); !reflect.DeepEqual(sa, want) || sa.Hash() != want.Hash() {
			t.Fatalf("cut after %d of %d: got %v, want %v", last, origin, sa, want)
		}
	})
}
