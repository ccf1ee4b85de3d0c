package dbhealth

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
)

var examples = []Record{
	{Number: 0, State: Ordinary},
	{Number: 1, State: Ready, Warnings: []string{Suspect, Stalled}},
	{Number: 2, State: Restoring, Unavailable: true},
	{Number: 3, State: Unreadable, Unavailable: true},
	{Number: 4, State: Lost, Warnings: []string{Suspect}},
	{Number: 10, State: Pending, WaitsFor: "c is down", Unavailable: true},
}

func TestTheListsOfNumbersMatchTheRecords(t *testing.T) {
	old := client.Members{
		AtomicDatabases:     []int{1, 2, 3},
		RestoringDatabases:  []int{2},
		UnreadableDatabases: []int{3},
		SuspectDatabases:    []int{1, 4},
		StalledDatabases:    []int{1},
		MissingDatabases:    []client.MissingDatabase{{Number: 0}, {Number: 10, WaitsFor: "c is down"}},
	}
	view := old
	Set(&view, examples)
	view.DatabaseHealth = nil
	if diff := cmp.Diff(old, view); diff != "" {
		t.Errorf("fields (-want +got):\n%s", diff)
	}
	Set(&view, nil)
	if diff := cmp.Diff(client.Members{}, view); diff != "" {
		t.Errorf("fields without records (-want +got):\n%s", diff)
	}
}

func TestATokenSeesOnlyTheDatabasesWithinItsScope(t *testing.T) {
	for prefix, want := range map[string][]Record{"": examples, "1/": examples[1:2], "1/jobs": {}, "app/": {}} {
		if diff := cmp.Diff(want, Visible(token.Grant{Role: token.Write, Prefix: prefix}, examples)); diff != "" {
			t.Errorf("prefix %q (-want +got):\n%s", prefix, diff)
		}
	}
}
