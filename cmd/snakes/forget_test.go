package main

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

func TestASharedNameSelectsTheOnlyMemberThatIsDown(t *testing.T) {
	for states, want := range map[string]string{
		"failed syncing": "failed", "alive stopped": "stopped", "failed stopped": "", "suspect syncing": "",
	} {
		var members client.Members
		for state := range strings.FieldsSeq(states) {
			members.Members = append(members.Members, client.Member{ID: state, Name: "db", State: state})
		}
		if got, err := findMemberByNameOrID(members, "db"); got.ID != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q and %v, want %q", states, got.ID, err, want)
		}
	}
}
