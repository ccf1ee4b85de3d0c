package databases

import (
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestDatabaseZeroHasItsOwnKeys(t *testing.T) {
	t.Parallel()
	a, b := embedded.RunTwo(t, node.Config{AnyKeys: true})
	a.AwaitResponse(t, http.MethodPut, "/shared", "old", "201")
	other := b.DialZero(t)
	other.Want("select 1", "OK")
	other.Retry("set profile one", "OK")

	c := a.DialZero(t)
	c.Retry("msetnx shared new 1/profile zero", "1")
	c.Retry("dbsize", "2")
	c.Retry("keys *", "[1/profile shared]")
	c.WantExec("[1 [jobs x]]", "lpush jobs x", "brpop jobs 1")
	b.AwaitResponse(t, http.MethodGet, "/0/shared", "", "200 new")
	other.Retry("get profile", "one")
	c.Retry("flushdb", "OK")
	c.Retry("dbsize", "0")
	other.Retry("get profile", "one")
	c.Retry("set again 1", "OK")
	other.Retry("flushall", "OK")
	other.Retry("get profile", "nil")
	c.Retry("get again", "nil")
	b.AwaitResponse(t, http.MethodGet, "/shared", "", "200 old")

	a.AwaitResponse(t, http.MethodDelete, "/-/databases/0", "", "204")
	c.Retry("get shared", "nil")
}

func TestKeyspaceNotificationsOfDatabaseZero(t *testing.T) {
	t.Parallel()
	a := embedded.Run(t, node.Config{AtomicDatabases: []string{"0"}})
	c := a.DialZero(t)
	c.Retry("set first 1", "OK")
	a.AwaitResponse(t, http.MethodGet, "/0/first", "", "200 1") // writes it back
	c.Retry("config set notify-keyspace-events E$", "OK")
	subscriber := a.DialZero(t)
	subscriber.Retry("subscribe __keyevent@0__:set", "[subscribe __keyevent@0__:set 1]")
	a.AwaitResponse(t, http.MethodPut, "/http", "x", "201")
	c.Retry("set redis 1", "OK")
	subscriber.WantNext("[message __keyevent@0__:set redis]")
}

func TestHTTPKeysDoNotBlockAListedDatabaseZero(t *testing.T) {
	t.Parallel()
	cfg := node.Config{Data: t.TempDir(), AtomicDatabases: []string{"0"}}
	a := embedded.Run(t, cfg)
	a.AwaitResponse(t, http.MethodPut, "/config", "http", "201")
	a.DialZero(t).Retry("lpush jobs x", "1")

	// The drop makes sure that the key precedes a creation. The node has served no shared database in between.
	a.Stop(t)()
	a = embedded.Run(t, cfg)
	a.AwaitResponse(t, http.MethodDelete, "/-/databases/0?force=1", "", "204")
	a.AwaitResponse(t, http.MethodGet, "/-/databases", "", `{"number":0,"state":"ready","redeliver":false,"keys":0`)
}

func TestScopesInDatabaseZero(t *testing.T) {
	t.Parallel()
	const zero, shop = "token-of-database-zero", "token-of-the-shop-prefix"
	dir := t.TempDir()
	cfg := node.Config{AtomicDatabases: []string{"0"}, SecretFile: dir + "/secret", TokenFile: dir + "/tokens"}
	cluster.Must(t, os.WriteFile(cfg.SecretFile, []byte("Kq3vZ8xN1mB7cT5yH2wL9pR4sD6fG0jA+eUoIiXbVnM=\n"), 0o600))
	cluster.Must(t, os.WriteFile(cfg.TokenFile, []byte("write "+zero+" db=0\nwrite "+shop+" prefix=shop/\n"), 0o600))
	cfg.Bind = "127.0.0.1"
	a := embedded.Run(t, cfg)
	c := a.DialZero(t)
	c.Want("auth "+zero, "OK")
	c.Retry("msetnx a 1 1/b 2", "1")
	c.Retry("keys *", "[1/b a]")
	c.Want("select 1", "-NOPERM ...")
	c.Want("select 0", "OK") // allows flushes again
	c.WantExec("[OK 0]", "flushall", "dbsize")
	c = a.DialZero(t)
	c.Want("auth "+shop, "OK")
	c.Want("set shop/a 1", "-NOPERM ...add db=0 to the token")
}

func TestThePrefixOfADatabaseIsAllowedByDefault(t *testing.T) {
	t.Parallel()
	r := embedded.Run(t, node.Config{AtomicDatabases: []string{"0"}})
	r.AwaitResponse(t, http.MethodPut, "/0/bob", "2", "201")
	r.DialZero(t).Want("get bob", "2")
	for request, want := range map[string]string{
		"GET /0/ann": "404", "DELETE /0/eve": "204", "GET /-/inspect/0/ann": "200",
		"PUT /0/a:b": "201", "PUT /0/a/b": "201", "PUT /00/a": "201", "PUT /10000/a": "201",
	} {
		method, path, _ := strings.Cut(request, " ")
		if got := r.Ask(t, method, path, ""); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", request, got, want)
		}
	}
}

func TestPrettyIndentsJSON(t *testing.T) {
	t.Parallel()
	r := embedded.Run(t, node.Config{})
	for _, path := range []string{"/-/members?pretty", "/-/keys?pretty=true&limit=1", "/-/databases?pretty"} {
		r.AwaitResponse(t, http.MethodGet, path, "", "200 {\n  \"")
	}
	r.AwaitResponse(t, http.MethodGet, "/-/members", "", `200 {"`)
}

func TestCreatingTheListedDatabasesIsOneEvent(t *testing.T) {
	t.Parallel()
	r := embedded.Run(t, node.Config{AtomicDatabases: []string{"0-15"}})
	var events string
	nodetest.Await(t, "the event", func() bool {
		events = r.Ask(t, "GET", "/-/events?follow=0", "")
		return strings.Contains(events, "created")
	})
	if strings.Count(events, "created") != 1 || !strings.Contains(events, `"databases":"0-15"`) {
		t.Errorf("got %s", events)
	}
}

func TestFirstUseWorksWithoutAMemberAfterARestart(t *testing.T) {
	t.Parallel()
	a, b, absent := embedded.RunThree(t, node.Config{})
	absent.Stop(t)()
	a.Stop(t)()
	cfg := a.Config
	cfg.Port = a.Port()
	a = embedded.Run(t, cfg)
	nodetest.Await(t, "a majority", func() bool { return strings.HasPrefix(a.Ask(t, "PUT", "/plain?w=2", "v"), "20") })
	c := a.DialDatabase(t)
	nodetest.Await(t, "the first command", func() bool { return c.Ask("set key value") == "+OK" })
	b.DialDatabase(t).Want("get key", "value")
}

func TestFirstUseWaitsForAMemberThatAcceptsAnyKey(t *testing.T) {
	t.Parallel()
	a, b := embedded.RunTwo(t, node.Config{})
	absent := embedded.Run(t, node.Config{Name: "absent", AnyKeys: true, Join: []string{a.Address()}})
	nodetest.AwaitStates(t, "3: alive alive alive", a, b, absent)
	absent.Stop(t)()
	c := a.DialDatabase(t)
	nodetest.Await(t, "an error that names the member", func() bool {
		got := c.Ask("set key value")
		if !strings.HasPrefix(got, "-") {
			t.Fatalf("got %s, want an error", got)
		}
		return strings.HasPrefix(got, "-TRYAGAIN") && strings.Contains(got, "--keys any") && strings.Contains(got, "absent")
	})
}

func TestBackupsOfAnUnusedDatabaseZeroSelectNoPlainKeys(t *testing.T) {
	t.Parallel()
	a := embedded.Run(t, node.Config{})
	a.Ask(t, "PUT", "/greeting", "hello")
	if got := a.Ask(t, "GET", "/-/backup?db=0", ""); !strings.HasPrefix(got, "200 ") || strings.Contains(got, "greeting") {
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
	b := embedded.Run(t, node.Config{})
	restored := b.Ask(t, "POST", "/-/restore?db=0", string(file))
	if got := b.Ask(t, "GET", "/greeting", ""); !strings.HasPrefix(restored, "200 ") || !strings.HasPrefix(got, "404") {
		t.Errorf("after the restore of database 0 (%s): got %s", restored, got)
	}
}

func TestEmbeddedNodeAcceptsAnyKeyByDefault(t *testing.T) {
	t.Parallel()
	s := embedded.StartReady(t, node.Config{})
	for _, key := range []string{"my-key", "app/db/host", "0/user:1", "2024/report"} {
		_, _, err := s.Client().Get(t.Context(), key, client.Default)
		nodetest.WantError(t, err, client.ErrNotFound, "")
		cluster.Must(t, embedded.PutText(t.Context(), s, key, "value"))
		if got := nodetest.Ask(t, s.Address(), "GET", "/"+key, ""); got != "200 value" {
			t.Errorf("GET /%s: got %s, want the value", key, got)
		}
	}
}

func TestHTTPWritesUseAnExistingDatabaseAbove15(t *testing.T) {
	t.Parallel()
	r := embedded.Run(t, node.Config{})
	c := r.DialRedis(t)
	c.Want("select 77", "+OK", "dbsize", ":0")
	r.Call(t, "PUT /77/user:1 ann").Want("201")
	c.Want("get user:1", "ann", "dbsize", ":1")
}
