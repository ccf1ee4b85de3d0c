package dbhealth

import (
	"github.com/protocol7/snakes/node/client"
)

// Set replaces the records in a view, and derives the fields of earlier releases from them.
func Set(view *client.Members, all []Record) {
	view.DatabaseHealth = all
	view.RestoringDatabases = Numbers(all, Restoring)
	view.UnreadableDatabases = Numbers(all, Unreadable)
	view.SuspectDatabases = Numbers(all, Suspect)
	view.StalledDatabases = Numbers(all, Stalled)
	view.AtomicDatabases = nil
	view.MissingDatabases = nil
	for _, r := range all {
		if r.State == Pending || r.State == Ordinary {
			missing := client.MissingDatabase{Number: r.Number, WaitsFor: r.WaitsFor}
			view.MissingDatabases = append(view.MissingDatabases, missing)
		} else if r.State != Lost {
			view.AtomicDatabases = append(view.AtomicDatabases, r.Number)
		}
	}
}

// Of returns the records in the view of a node of any release.
func Of(view *client.Members) []Record {
	if len(view.DatabaseHealth) > 0 {
		return view.DatabaseHealth
	}
	b := make(Builder)
	setState := func(numbers []int, state string) {
		for _, number := range numbers {
			b[number] = Record{State: state}
		}
	}
	setState(view.AtomicDatabases, Ready)
	setState(view.RestoringDatabases, Restoring)
	setState(view.UnreadableDatabases, Unreadable)
	for _, missing := range view.MissingDatabases {
		b[missing.Number] = Record{State: Ordinary}
		if missing.WaitsFor != "" {
			b[missing.Number] = Record{State: Pending, WaitsFor: missing.WaitsFor, Unavailable: true}
		}
	}
	for _, number := range view.SuspectDatabases {
		b.Warn(number, Suspect)
	}
	for _, number := range view.StalledDatabases {
		b.Warn(number, Stalled)
	}
	return b.Records()
}
