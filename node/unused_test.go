package node

import (
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
)

func TestOnlyAClientWriteEndsTheUnusedState(t *testing.T) {
	t.Parallel()
	for name, commands := range map[string][]string{
		"deleted key":   {"select 1", "set key v", "del key"},
		"drained queue": {"rpush queue v", "lpop queue"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := run(t, Config{})
			a.createDatabase(t, head.Settings{Redeliver: true})
			c := a.DialDatabase(t)
			c.Want("get key", "nil")
			if !a.usage.HasOnlyOwnWrites() {
				t.Fatal("the creation of a database or a read counts as a client's write")
			}
			for _, command := range commands {
				c.Ask(command)
			}
			if a.usage.HasOnlyOwnWrites() {
				t.Fatal("the writes of the client do not count")
			}
			a.usage.AwaitFirstUse(t.Context())
			if _, err := a.store.LoadState("unused"); err == nil {
				t.Error("the node would count as unused again once its tombstones are purged")
			}
		})
	}
}
