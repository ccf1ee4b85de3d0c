package node

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
)

func TestOnlyCommandsOnKeysCreateADatabase(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	c := a.dialDatabase(t)
	for _, command := range []string{"ping", "info", "client list", "config get maxmemory", "publish news 1"} {
		c.ask(command)
	}
	if numbers := a.databases.Store.Local(); numbers != nil {
		t.Fatalf("got the databases %v, want none", numbers)
	}
	c.want("incr n", "1")
	if err := a.databases.Catalogue.Drop(t.Context(), 9, true); err != nil {
		t.Fatal(err)
	}
	c.want("incr n", "1")
}

func TestFirstUseWorksWithoutAMemberAfterARestart(t *testing.T) {
	t.Parallel()
	a, b, absent := runThree(t, Config{})
	absent.stop(t)()
	a.stop(t)()
	cfg := a.cfg
	cfg.Port = a.endpoint.port
	a = run(t, cfg)
	awaitTrue(t, "a majority", func() bool { return strings.HasPrefix(a.ask(t, "PUT", "/plain?w=2", "v"), "20") })
	c := a.dialDatabase(t)
	awaitTrue(t, "the first command", func() bool { return c.ask("set key value") == "+OK" })
	b.dialDatabase(t).want("get key", "value")
}

func TestFirstUseWaitsForAMemberThatAcceptsAnyKey(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	absent := run(t, Config{Name: "absent", AnyKeys: true, Join: []string{a.Address()}})
	awaitStates(t, "3: alive alive alive", a, b, absent)
	absent.stop(t)()
	c := a.dialDatabase(t)
	awaitTrue(t, "an error that names the member", func() bool {
		got := c.ask("set key value")
		if !strings.HasPrefix(got, "-") {
			t.Fatalf("got %s, want an error", got)
		}
		return strings.HasPrefix(got, "-TRYAGAIN") && strings.Contains(got, "--keys any") && strings.Contains(got, "absent")
	})
}

func TestFirstUseCreatesAtMostAThousandDatabases(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	var clients sync.WaitGroup
	for first := range 100 {
		c := a.dialDatabase(t)
		clients.Go(func() {
			for number := 16 + first; number < 1016; number += 100 {
				c.ask(fmt.Sprint("select ", number))
				got := c.ask("get key")
				for strings.HasPrefix(got, "-TRYAGAIN") { // on a busy machine
					got = c.ask("get key")
				}
				if got != "$-1" {
					t.Errorf("database %d: got %s", number, got)
				}
			}
		})
	}
	clients.Wait()
	c := a.dialDatabase(t)
	c.want("select 5000", "OK")
	if got := c.ask("set key value"); !strings.Contains(got, "snakes db create 5000") {
		t.Fatalf("got %s, want the command that creates the database", got)
	}
	if _, err := a.databases.Catalogue.Create(t.Context(), 5000, head.Settings{}); err != nil {
		t.Fatal(err)
	}
	c.want("set key value", "OK")
	c.want("select 15", "OK")
	c.retry("set key value", "OK")
}

func TestAStandaloneNodeWithEmptyDatabasesStartsEmptyOnceItHasSeeds(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.dialDatabase(t).want("get key", "nil")
	a.stop(t)()
	server, err := Start(t.Context(), Config{Data: a.cfg.Data, Join: []string{"127.0.0.1:1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	if n := server.node.Load(); n.membership.Snapshot().Joined() || n.usage.WriteCount() > 0 {
		t.Error("the node has kept its cluster or its databases, so it is ready without reaching a member")
	}
}

func TestBackupsOfAnUnusedDatabaseZeroSelectNoPlainKeys(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.ask(t, "PUT", "/greeting", "hello")
	if got := a.ask(t, "GET", "/-/backup?db=0", ""); !strings.HasPrefix(got, "200 ") || strings.Contains(got, "greeting") {
		t.Errorf("the backup of database 0: got %q", got)
	}
	response, err := http.Get("http://" + a.Address() + "/-/backup") // ask trims the body
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	file, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(file), "greeting") {
		t.Fatalf("the whole backup: got %q", file)
	}
	b := run(t, Config{})
	restored := b.ask(t, "POST", "/-/restore?db=0", string(file))
	if got := b.ask(t, "GET", "/greeting", ""); !strings.HasPrefix(restored, "200 ") || !strings.HasPrefix(got, "404") {
		t.Errorf("after the restore of database 0 (%s): got %s", restored, got)
	}
}
