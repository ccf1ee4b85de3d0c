package quorum

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/protocol7/snakes/replication/version"
)

// The committed version must hold for every possible state of the replicas that did not respond.
func TestCommittedVersionMatchesAReferenceImplementation(t *testing.T) {
	const versions, untold = 4, 4
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(1, 6).Draw(t, "members")
		held := rapid.SliceOfN(rapid.IntRange(0, untold), n, n).Draw(t, "held")
		subset := rapid.SliceOfNDistinct(rapid.IntRange(0, n-1), 1, n, rapid.ID[int])
		q := Rule{View: &View{Indexes: [][]int{subset.Draw(t, "in force")}}}
		if rapid.Bool().Draw(t, "changes") {
			q.Indexes = append(q.Indexes, subset.Draw(t, "proposed"))
		}
		numbered := func(i int) version.Version { return version.Version{Counter: uint64(i)} }
		got, sure := q.CommittedVersion(func(place int) (version.Version, bool) { return numbered(held[place]), held[place] != untold })

		// passes reports whether a majority of each roster has v or newer, given the version of the
		// replicas that did not respond.
		passes := func(v, others int) bool {
			for _, roster := range q.Indexes {
				have := 0
				for _, place := range roster {
					if held[place] == untold && others >= v || held[place] != untold && held[place] >= v {
						have++
					}
				}
				if have < Majority(len(roster)) {
					return false
				}
			}
			return true
		}
		want := -1 // the newest version that certainly passes, if no newer one may
		for v := range versions {
			if passes(v, -1) {
				want = v
			}
		}
		if want >= 0 && passes(want+1, versions) {
			want = -1
		}
		for _, roster := range q.Indexes { // a replica with a newer version need not have had this one
			same := 0
			for _, place := range roster {
				if held[place] == want {
					same++
				}
			}
			if same < Majority(len(roster)) {
				want = -1
			}
		}
		if sure != (want >= 0) || sure && got != numbered(want) {
			t.Errorf("got %v, sure %t; want %d", got, sure, want)
		}
	})
}
