package node

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
)

func TestOnlyCommandsOnKeysCreateADatabase(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	c := a.DialDatabase(t)
	for _, command := range []string{"ping", "info", "client list", "config get maxmemory", "publish news 1"} {
		c.Ask(command)
	}
	if numbers := a.databases.Store.Local(); numbers != nil {
		t.Fatalf("got the databases %v, want none", numbers)
	}
	c.Want("incr n", "1")
	if err := a.databases.Catalogue.Drop(t.Context(), 9, true); err != nil {
		t.Fatal(err)
	}
	c.Want("incr n", "1")
}

func TestFirstUseCreatesAtMostAThousandDatabases(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	var clients sync.WaitGroup
	for first := range 100 {
		c := a.DialDatabase(t)
		clients.Go(func() {
			for number := 16 + first; number < 1016; number += 100 {
				c.Ask(fmt.Sprint("select ", number))
				got := c.Ask("get key")
				for strings.HasPrefix(got, "-TRYAGAIN") { // on a busy machine
					got = c.Ask("get key")
				}
				if got != "$-1" {
					t.Errorf("database %d: got %s", number, got)
				}
			}
		})
	}
	clients.Wait()
	c := a.DialDatabase(t)
	c.Want("select 5000", "OK")
	if got := c.Ask("set key value"); !strings.Contains(got, "snakes db create 5000") {
		t.Fatalf("got %s, want the command that creates the database", got)
	}
	if _, err := a.databases.Catalogue.Create(t.Context(), 5000, head.Settings{}); err != nil {
		t.Fatal(err)
	}
	c.Want("set key value", "OK")
	c.Want("select 15", "OK")
	c.Retry("set key value", "OK")
}

func TestAStandaloneNodeWithEmptyDatabasesStartsEmptyOnceItHasSeeds(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.DialDatabase(t).Want("get key", "nil")
	a.Stop(t)()
	server, err := Start(t.Context(), Config{Data: a.cfg.Data, Join: []string{"127.0.0.1:1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if n := server.node.Load(); n.membership.Snapshot().Joined() || n.usage.WriteCount() > 0 {
		t.Error("the node has kept its cluster or its databases, so it is ready without reaching a member")
	}
}
