package node

import (
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
)

func TestRandomKeySkipsExpiredKeys(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c, other := a.dialDatabase(t), b.dialDatabase(t)
	c.want("set z 1", "OK")
	c.want(`eval "for i = 1, 5000 do redis.call('set', 'k' .. i, 1, 'px', 1) end return 1" 0`, "1")
	awaitTrue(t, "the expiry", func() bool { return c.do("keys", "*") == "[z]" })
	other.want("randomkey", "z")
	c.wantExec("[z 1 nil]", "randomkey", "del z", "randomkey")
	other.want("randomkey", "nil")
}

// A listing in a transaction needs a commit, and delays the other clients for as long as it skips dead keys.
func TestRandomKeyRunsOutsideTransactions(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.dialDatabase(t)
	c.want("mset a 1 b 2", "OK")
	const calls = 100
	before := a.databases.Engine.Stats()[9].Commits
	seen := make(map[string]bool)
	for range calls {
		seen[c.do("randomkey")] = true
	}
	if len(seen) != 2 || !seen["a"] || !seen["b"] {
		t.Errorf("got %v, want a and b", seen)
	}
	if commits := a.databases.Engine.Stats()[9].Commits - before; commits >= calls {
		t.Errorf("%d calls have caused %d commits", calls, commits)
	}
}

func TestRandomKeyFindsAKeyThatIsBeingRenamed(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c, other := a.dialDatabase(t), b.dialDatabase(t)
	c.want("set a 1", "OK")
	for range 100 {
		c.send("rename a z", "rename z a")
		if got := other.do("randomkey"); got != "a" && got != "z" {
			t.Fatalf("got %s, want a or z", got)
		}
		c.wantNext("OK")
		c.wantNext("OK")
	}
}

// A listing misses a renamed key only in a rare race, so this test counts the transactions that prevent it.
func TestRandomKeyConfirmsAnEmptyDatabaseInATransaction(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.dialDatabase(t)
	const calls = 100
	countTransactions := func(command, reply string) uint64 {
		before := a.databases.Engine.Stats()[9].Transactions
		for range calls {
			c.want(command, reply)
		}
		return a.databases.Engine.Stats()[9].Transactions - before
	}
	listings := countTransactions("keys *", "[]")
	if got := countTransactions("randomkey", "nil"); got < listings+calls/2 {
		t.Errorf("%d calls have run %d transactions, want one more each than the %d of listings", calls, got, listings)
	}
}
