package lifecycle

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/membership"
)

func TestExitCostsQuorum(t *testing.T) {
	const (
		alive    = membership.Alive
		draining = membership.Draining
		suspect  = membership.Suspect
		failed   = membership.Failed
	)
	type states = []membership.State
	// This node is a. The states are those of b, c and so on.
	for name, row := range map[string]struct {
		rosters string
		others  states
		want    bool
	}{
		"one of four stops":            {"abcd", states{alive, alive, alive}, false},
		"two of four stop":             {"abcd", states{draining, alive, alive}, true},
		"three of six stop":            {"abcdef", states{draining, draining, alive, alive, alive}, true},
		"one of them is leaving":       {"abcdef acdef", states{draining, draining, alive, alive, alive}, true},
		"one of them has left":         {"acdef", states{failed, draining, alive, alive, alive}, false},
		"another member has failed":    {"abcd", states{failed, alive, alive}, true},
		"two members are suspect":      {"abcd", states{suspect, suspect, alive}, true},
		"the quorum is already lost":   {"abcd", states{failed, failed, alive}, false},
		"its own removal is pending":   {"abcd bcd", states{alive, alive, alive}, true},
		"it announces its own removal": {"bcd", states{alive, alive, alive}, true},
	} {
		s := &membership.Snapshot{Self: "a"}
		for ids := range strings.FieldsSeq(row.rosters) {
			s.Rosters = append(s.Rosters, strings.Split(ids, ""))
		}
		for i, state := range append(states{alive}, row.others...) {
			isLive := state == alive || state == draining
			s.Members = append(s.Members, membership.Member{ID: string(rune('a' + i)), State: state, Live: isLive})
		}
		if got := exitCostsQuorum(s); got != row.want {
			t.Errorf("%s: got %t, want %t", name, got, row.want)
		}
	}
}
