package dbhealth

import (
	"github.com/protocol7/snakes/node/client"
)

// Set replaces the records in a view, and derives its lists of database numbers from them.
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
