package node

import (
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
)

// A listing in a transaction needs a commit, and delays the other clients for as long as it skips dead keys.
func TestRandomKeyRunsOutsideTransactions(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.DialDatabase(t)
	c.Want("mset a 1 b 2", "OK")
	const calls = 100
	before := a.databases.Engine.Stats()[9].Commits
	seen := make(map[string]bool)
	for range calls {
		seen[c.Do("randomkey")] = true
	}
	if len(seen) != 2 || !seen["a"] || !seen["b"] {
		t.Errorf("got %v, want a and b", seen)
	}
	if commits := a.databases.Engine.Stats()[9].Commits - before; commits >= calls {
		t.Errorf("%d calls have caused %d commits", calls, commits)
	}
}

// A listing misses a renamed key only in a rare race, so this test counts the transactions that prevent it.
func TestRandomKeyConfirmsAnEmptyDatabaseInATransaction(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.DialDatabase(t)
	const calls = 100
	countTransactions := func(command, reply string) uint64 {
		before := a.databases.Engine.Stats()[9].Transactions
		for range calls {
			c.Want(command, reply)
		}
		return a.databases.Engine.Stats()[9].Transactions - before
	}
	listings := countTransactions("keys *", "[]")
	if got := countTransactions("randomkey", "nil"); got < listings+calls/2 {
		t.Errorf("%d calls have run %d transactions, want one more each than the %d of listings", calls, got, listings)
	}
}
