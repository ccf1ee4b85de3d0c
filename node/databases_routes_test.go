package node

import (
	"bufio"
	"context"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/cluster/lifecycle"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// wantResponse checks the status of a request such as "PUT /key value", and that its body contains the rest of
// want.
func (n *sharedNode) wantResponse(t *testing.T, token, request, want string) {
	t.Helper()
	parts := append(strings.SplitN(request, " ", 3), "")
	status, text, _ := strings.Cut(want, " ")
	got := n.askAs(t, token, parts[0], parts[1], parts[2])
	if body, ok := strings.CutPrefix(got, status); !ok || !strings.Contains(body, text) {
		t.Errorf("%s: got %.600s, want %s", request, got, want)
	}
}

func TestManagingAndMonitoringDatabases(t *testing.T) {
	t.Parallel()
	n := runShared(t, sharedTokens)
	n.createDatabase(t, head.Settings{})
	for _, path := range []string{"/-/databases", "/-/members", "/-/metrics"} {
		got := n.askAs(t, shopToken, "GET", path, "")
		if strings.Contains(got, `"number"`) || strings.Contains(got, `"atomic_databases":`) || strings.Contains(got, `db="9"`) {
			t.Errorf("%s shows the database to a token with another scope", path)
		}
	}
	for _, step := range [][3]string{
		{shopToken, "PUT /-/databases/1?atomic=true", "403"},
		{shopToken, "DELETE /-/databases/9", "403"},
		{adminToken, "PUT /-/databases/1?atomic=false", "400 Every database is atomic"},
		{adminToken, "PUT /-/databases/10000?atomic=true", "400 from 0 to 9999"},
		{adminToken, "PUT /-/databases/01?atomic=true", "400 from 0 to 9999"},
		{adminToken, "PUT /-/databases/1?atomic=true&redeliver=true", `200 "redeliver":true`},
		{adminToken, "PUT /-/databases/1?atomic=true", `200 "redeliver":true`},
		{adminToken, "PUT /-/databases/1?atomic=true&redeliver=false", `200 "redeliver":false`},
		{shopToken, "PUT /1/key x", "201"},
		{shopToken, "GET /-/databases", `200 [{"number":1,"state":"ready","redeliver":false,"keys":1,"held":0}]`},
		{shopToken, "GET /-/metrics", `200 snakes_atomic_commits_total{db="1"}`},
		{monitorToken, "GET /-/members", `200 "atomic_databases":[1,9]`},
		{adminToken, "GET /-/ui/databases", `200 </i>ready<`},
		{adminToken, "DELETE /-/databases/1", "409 not empty"},
		{adminToken, "DELETE /-/databases/1?force=1", "204"},
		{adminToken, "DELETE /-/databases/1", "404"},
		{adminToken, "GET /-/events?follow=0", "200 database created"},
		{adminToken, "GET /-/events?follow=0", "200 database changed"},
		{adminToken, "GET /-/events?follow=0", "200 database dropped"},
	} {
		n.wantResponse(t, step[0], step[1], step[2])
	}
	n.dialDatabaseAs(t, adminToken).send("blpop jobs 0")
	awaitTrue(t, "the metric of a blocked client", func() bool {
		return strings.Contains(n.askAs(t, monitorToken, "GET", "/-/metrics", ""), `atomic_blocked_clients{db="9"} 1`)
	})
}

func TestKeyRoutesInADatabase(t *testing.T) {
	t.Parallel()
	n := runShared(t, sharedTokens)
	n.createDatabase(t, head.Settings{})
	redis := n.dialDatabaseAs(t, adminToken)
	send := func(status int, method, target, body string, header ...string) (etag string) {
		t.Helper()
		response := n.request(t, adminToken, method, target, body, header...)
		defer response.Body.Close()
		if response.StatusCode != status {
			t.Errorf("%s %s %q: got %d, want %d", method, target, header, response.StatusCode, status)
		}
		return response.Header.Get("ETag")
	}
	want := func(request, want string) {
		t.Helper()
		n.wantResponse(t, adminToken, request, want)
	}

	first := send(201, "PUT", "/9/a", "1", "If-None-Match", "*")
	send(412, "PUT", "/9/a", "2", "If-None-Match", "*")
	send(304, "GET", "/9/a", "", "If-None-Match", first)
	second := send(201, "PUT", "/9/a", "2", "If-Match", first)
	redis.want("incr a", "3")
	send(412, "DELETE", "/9/a", "", "If-Match", second)
	send(204, "DELETE", "/9/a", "", "If-Match", send(200, "GET", "/9/a", ""))
	want("GET /9/a?r=1", "404")

	want("POST /9/n?add=41&ttl=3590s", "200 41")
	want("POST /9/n?add=1", "200 42")
	want("GET /9/n?r=1", "200 42")
	redis.want("ttl n", "35...")
	want("PUT /9/n?ttl=7190s&value=keep", "201")
	want("PUT /9/n?ttl=keep 43", "201")
	redis.want("ttl n", "71...")
	want("PUT /9/n?ttl=1s&value=keep", "201")
	awaitTrue(t, "expiry", func() bool { return strings.HasPrefix(n.askAs(t, adminToken, "GET", "/9/n", ""), "404") })

	redis.want("mset b before c gone", "OK")
	want(`POST /-/batch [{"get":"9/b"},{"delete":"9/c"},{"put":"9/d","value":"x"},{"put":"e","value":"x"}]`, "200 before")
	redis.want("mget c d", "[nil x]")
	redis.want("set b listed", "OK")
	want("GET /-/keys?prefix=9/&values=1", "200 listed")

	want(`LOCK /9/state {"ID":"a"}`, "200")
	want(`LOCK /9/state {"ID":"b"}`, "423")
	want("PUT /9/state?ID=a x", "201")
	want(`UNLOCK /9/state {"ID":"a"}`, "200")
	want(`LOCK /9/state {"ID":"b"}`, "200")

	want("GET /-/ui/value?key=9/b", "200 listed")
	form := url.Values{"key": {"9/b"}, "text": {"edited"}, "etag": {send(200, "GET", "/9/b", "")}}
	send(200, "POST", "/-/ui/value", form.Encode(), "Content-Type", "application/x-www-form-urlencoded")
	redis.want("get b", "edited")

	loser := replication.Record{Key: "9/b", Value: []byte("lost"), Version: n.put(t, "other", "").Version}
	if err := n.replication.Replica.KeepAsConflicts([]replication.Record{loser}); err != nil {
		t.Fatal(err)
	}
	all := send(200, "GET", "/-/conflicts/9/b", "")
	send(201, "PUT", "/9/b", "resolved", "If-Match", all)
	redis.want("get b", "resolved")
	want("GET /-/conflicts", `200 "conflicts":[]`)
}

func TestWatchesAndLocksInADatabase(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{AnyKeys: true})
	a.createDatabase(t, head.Settings{})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	c, err := client.New(client.Config{Servers: []string{b.Address()}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 2 {
		lock, err := c.Lock(ctx, "9/lock", client.LockConfig{})
		if err == nil {
			err = lock.Unlock(ctx)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	request, _ := http.NewRequestWithContext(ctx, "GET", "http://"+b.Address()+"/-/watch?values=1&prefix=9/w", nil)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	lines := bufio.NewScanner(response.Body)
	redis := a.dialDatabase(t)
	for _, step := range [][2]string{{"set w first", "first"}, {"mset w second x y", "second"}, {"flushdb", "delete"}} {
		redis.want(step[0], "OK")
		for !strings.Contains(lines.Text(), step[1]) {
			if !lines.Scan() {
				t.Fatalf("the watch has missed %s: %v", step[0], lines.Err())
			}
		}
	}
}

func TestArchivesDoNotChangeDatabases(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Name: "a", AnyKeys: true})
	a.createDatabase(t, head.Settings{})
	b := run(t, Config{Name: "b", AnyKeys: true})
	b.createDatabase(t, head.Settings{})
	put := func(n *running, path string) {
		t.Helper()
		if got := n.ask(t, "PUT", path, n.cfg.Name); !strings.HasPrefix(got, "20") {
			t.Fatalf("%s: got %s", path, got)
		}
	}
	// Database 7 exists only on a, 8 only on b, and 9 on both. The values of b are newer.
	put(a, "/-/databases/7?atomic=true")
	put(b, "/-/databases/8?atomic=true")
	b.dialDatabase(t).fill("paged", 1000)
	keys := []string{"/7/key", "/8/key", "/9/key"}
	for _, key := range keys {
		put(a, key)
		put(b, key)
	}
	put(b, "/ordinary")
	awaitTrue(t, "pages", func() bool { return b.countRecords(replication.PagePrefix) > 0 })
	b.stop(t)()

	// A node does not start such a merge, but finishes one that an earlier release has started.
	store, err := disk.Open(disk.Config{Dir: b.cfg.Data})
	if err == nil {
		_, err = store.Archive(disk.ArchiveOptions{Reason: lifecycle.ReasonJoined, NewID: true})
	}
	if err != nil {
		t.Fatal(err)
	}
	serve(t, Config{Name: "b", AnyKeys: true, Data: b.cfg.Data, Port: b.endpoint.port, Join: []string{a.Address()}})
	awaitTrue(t, "the merge", func() bool {
		return a.ask(t, "GET", "/ordinary", "") == "200 b" && strings.HasPrefix(b.ask(t, "GET", "/-/ready", ""), "200")
	})
	for _, key := range keys {
		if got := b.ask(t, "GET", key, ""); got != "200 a" {
			t.Errorf("%s: got %s, want the value of the cluster", key, got)
		}
		if got := a.ask(t, "GET", "/-/conflicts"+key, ""); !strings.Contains(got, `"value":"b"`) {
			t.Errorf("%s: got %s, want a conflicting value", key, got)
		}
	}
	if a.databases.Store.HasHead(8) || a.countRecords(replication.PagePrefix) > 0 {
		t.Error("a head or a page was merged")
	}
}

func TestANewWatchOmitsFlushedKeys(t *testing.T) {
	t.Parallel()
	a := run(t, Config{AnyKeys: true})
	a.createDatabase(t, head.Settings{})
	c, err := client.New(client.Config{Servers: []string{a.Address()}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	redis := a.dialDatabase(t)
	redis.want(`eval "for i = 1, 600 do redis.call('set', i, 1) end" 0`, "nil")
	redis.want("keys 1", "[1]") // this waits for the write-backs, so that the next commit trims the head
	redis.want("del 1", "1")
	redis.wantExec("[OK OK]", "flushdb", "set new x")
	for e, err := range c.Watch(t.Context(), client.Watch{Prefix: "9/", Marker: client.Beginning}) {
		if err != nil || e.Type == client.Put && e.Key != "9/new" {
			t.Fatalf("got key %s and error %v, want only 9/new", e.Key, err)
		}
		if e.Key == "9/new" {
			break
		}
	}
}
