package roster_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/membership/roster"
)

// rosterOf returns a roster with one member per symbol, numbered from 0: "+" is synced, and "~" is a newcomer.
func rosterOf(t *testing.T, picture string) (r roster.Roster, isSynced func(string) bool) {
	r = roster.New(id(0))
	for i := 1; i < len(picture); i++ {
		r = with(t, r, roster.Change{Add: id(i)})
	}
	return r, func(member string) bool { return picture[slices.Index(r.Members(), member)] == '+' }
}

func TestChangeAwaitsNewcomers(t *testing.T) {
	add := roster.Change{Add: id(99)}
	leave := roster.Change{Remove: id(0)}
	for _, test := range []struct {
		picture string
		change  roster.Change
		want    int
	}{
		{"+", add, 0},
		{"+++", add, 0},
		{"++~", add, 0}, // two members tolerate no loss
		{"+++~", add, 1},
		{"++++~", add, 0},
		{"++++~~", add, 2},
		{"+++++~", add, 1},
		{"++++++++++~~~~~", add, 0}, // only two losses are planned for
		{"++++++++++~~~~~~", add, 6},
		{"+++~", roster.Change{Add: id(99), Remove: id(3)}, 0},
		{"+++~", roster.Change{Add: id(99), Remove: id(0)}, 0},
		{"+++~", roster.Change{Remove: id(3)}, 0},
		{"+++", leave, 0},
		{"+~", leave, 1},
		{"+++~", leave, 1},
		{"++++~", leave, 0},
		{"+++++~", leave, 1},
	} {
		r, isSynced := rosterOf(t, test.picture)
		if got := r.AwaitedBy(test.change, isSynced); len(got) != test.want || slices.ContainsFunc(got, isSynced) {
			t.Errorf("%s with %+v: got %v, want %d newcomers", test.picture, test.change, got, test.want)
		}
	}
}

// A cluster grows as fast as the rule allows, without any newcomer catching up, and then loses as many of its
// first members as it tolerated.
func TestGrowthLeavesEnoughSources(t *testing.T) {
	for synced := 1; synced <= 6; synced++ {
		picture := strings.Repeat("+", synced)
		for {
			r, isSynced := rosterOf(t, picture)
			if !r.HasMajority(isSynced) || r.AwaitedBy(roster.Change{Add: id(99)}, isSynced) != nil {
				break
			}
			picture += "~"
		}
		n := len(picture)
		left := synced/2 + 1
		if n == synced || left < n-n/2 || left <= (n-1)/2 {
			t.Errorf("%s: %d synced members remain, want a newcomer with enough sources and voters", picture, left)
		}
	}
}
