package node

import (
	"net/url"
	"strings"
	"testing"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/cluster/lifecycle"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestKeyRoutesInADatabase(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens)
	n.createDatabase(t, head.Settings{})
	redis := n.DialDatabaseAs(t, nodetest.AdminToken)
	send := func(status int, method, target, body string, header ...string) (etag string) {
		t.Helper()
		response := n.Request(t, nodetest.AdminToken, method, target, body, header...)
		defer response.Body.Close()
		if response.StatusCode != status {
			t.Errorf("%s %s %q: got %d, want %d", method, target, header, response.StatusCode, status)
		}
		return response.Header.Get("ETag")
	}
	want := func(request, want string) {
		t.Helper()
		n.WantResponse(t, nodetest.AdminToken, request, want)
	}

	first := send(201, "PUT", "/9/a", "1", "If-None-Match", "*")
	send(412, "PUT", "/9/a", "2", "If-None-Match", "*")
	send(304, "GET", "/9/a", "", "If-None-Match", first)
	second := send(201, "PUT", "/9/a", "2", "If-Match", first)
	redis.Want("incr a", "3")
	send(412, "DELETE", "/9/a", "", "If-Match", second)
	send(204, "DELETE", "/9/a", "", "If-Match", send(200, "GET", "/9/a", ""))
	want("GET /9/a?r=1", "404")

	want("POST /9/n?add=41&ttl=3590s", "200 41")
	want("POST /9/n?add=1", "200 42")
	want("GET /9/n?r=1", "200 42")
	redis.Want("ttl n", "35...")
	want("PUT /9/n?ttl=7190s&value=keep", "201")
	want("PUT /9/n?ttl=keep 43", "201")
	redis.Want("ttl n", "71...")
	want("PUT /9/n?ttl=1s&value=keep", "201")
	nodetest.Await(t, "expiry", func() bool { return strings.HasPrefix(n.AskAs(t, nodetest.AdminToken, "GET", "/9/n", ""), "404") })

	redis.Want("mset b before c gone", "OK")
	want(`POST /-/batch [{"get":"9/b"},{"delete":"9/c"},{"put":"9/d","value":"x"},{"put":"e","value":"x"}]`, "200 before")
	redis.Want("mget c d", "[nil x]")
	redis.Want("set b listed", "OK")
	want("GET /-/keys?prefix=9/&values=1", "200 listed")

	want(`LOCK /9/state {"ID":"a"}`, "200")
	want(`LOCK /9/state {"ID":"b"}`, "423")
	want("PUT /9/state?ID=a x", "201")
	want(`UNLOCK /9/state {"ID":"a"}`, "200")
	want(`LOCK /9/state {"ID":"b"}`, "200")

	want("GET /-/ui/value?key=9/b", "200 listed")
	form := url.Values{"key": {"9/b"}, "text": {"edited"}, "etag": {send(200, "GET", "/9/b", "")}}
	send(200, "POST", "/-/ui/value", form.Encode(), "Content-Type", "application/x-www-form-urlencoded")
	redis.Want("get b", "edited")

	loser := replication.Record{Key: "9/b", Value: []byte("lost"), Version: n.put(t, "other", "").Version}
	if err := n.replication.Replica.KeepAsConflicts([]replication.Record{loser}); err != nil {
		t.Fatal(err)
	}
	all := send(200, "GET", "/-/conflicts/9/b", "")
	send(201, "PUT", "/9/b", "resolved", "If-Match", all)
	redis.Want("get b", "resolved")
	want("GET /-/conflicts", `200 "conflicts":[]`)
}

func TestArchivesDoNotChangeDatabases(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Name: "a", AnyKeys: true})
	a.createDatabase(t, head.Settings{})
	b := run(t, Config{Name: "b", AnyKeys: true})
	b.createDatabase(t, head.Settings{})
	put := func(n *running, path string) {
		t.Helper()
		if got := n.Ask(t, "PUT", path, n.cfg.Name); !strings.HasPrefix(got, "20") {
			t.Fatalf("%s: got %s", path, got)
		}
	}
	// Database 7 exists only on a, 8 only on b, and 9 on both. The values of b are newer.
	put(a, "/-/databases/7?atomic=true")
	put(b, "/-/databases/8?atomic=true")
	b.DialDatabase(t).Fill("paged", 1000)
	keys := []string{"/7/key", "/8/key", "/9/key"}
	for _, key := range keys {
		put(a, key)
		put(b, key)
	}
	put(b, "/ordinary")
	nodetest.Await(t, "pages", func() bool { return b.countRecords(replication.PagePrefix) > 0 })
	b.Stop(t)()

	// A node does not start such a merge, but finishes one that an earlier release has started.
	store, err := disk.Open(disk.Config{Dir: b.cfg.Data})
	if err == nil {
		_, err = store.Archive(disk.ArchiveOptions{Reason: lifecycle.ReasonJoined, NewID: true})
	}
	if err != nil {
		t.Fatal(err)
	}
	serve(t, Config{Name: "b", AnyKeys: true, Data: b.cfg.Data, Port: b.endpoint.port, Join: []string{a.Address()}})
	nodetest.Await(t, "the merge", func() bool {
		return a.Ask(t, "GET", "/ordinary", "") == "200 b" && strings.HasPrefix(b.Ask(t, "GET", "/-/ready", ""), "200")
	})
	for _, key := range keys {
		if got := b.Ask(t, "GET", key, ""); got != "200 a" {
			t.Errorf("%s: got %s, want the value of the cluster", key, got)
		}
		if got := a.Ask(t, "GET", "/-/conflicts"+key, ""); !strings.Contains(got, `"value":"b"`) {
			t.Errorf("%s: got %s, want a conflicting value", key, got)
		}
	}
	if a.databases.Store.HasHead(8) || a.countRecords(replication.PagePrefix) > 0 {
		t.Error("a head or a page was merged")
	}
}
