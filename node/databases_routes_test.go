package node

import (
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/cluster/lifecycle"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/dbhealth"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/sizes"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/cluster"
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

func TestStatusReportsAnUnfinishedRestore(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := b.NewClient(t, "")
	var view client.Members
	reports := func(want ...int) func() bool {
		return func() bool {
			var err error
			view, err = c.Members(t.Context())
			return err == nil && slices.Equal(view.RestoringDatabases, want)
		}
	}
	for _, resolve := range []func(*admin.Restore) error{
		func(r *admin.Restore) error { return r.Finish(t.Context(), nil, false) },
		func(*admin.Restore) error { return c.DropDatabase(t.Context(), 9, true) },
	} {
		restore, err := a.databases.Recovery.BeginRestore(t.Context(), 9, false)
		if err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "the report of the restore", reports(9))
		if metrics := b.Ask(t, "GET", "/-/metrics", ""); !strings.Contains(metrics, `snakes_atomic_unavailable{db="9"} 1`) {
			t.Error("the metrics do not report that the database is unavailable")
		}
		if got := api.RestrictView(view, token.Grant{Role: token.Write, Prefix: "2/"}).RestoringDatabases; got != nil {
			t.Errorf("a token for database 2 sees %v", got)
		}
		if err := resolve(restore); err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "the end of the report", reports())
	}
}

// listedSizes returns the size of each key in the response to a listing.
func listedSizes(t *testing.T, response string) map[string]int64 {
	t.Helper()
	var page api.KeyPage
	if err := json.Unmarshal([]byte(strings.TrimPrefix(response, "200 ")), &page); err != nil {
		t.Fatalf("got %.200s: %v", response, err)
	}
	sizes := make(map[string]int64)
	for _, k := range page.Keys {
		sizes[k.Key.Key] = k.Size
	}
	return sizes
}

func TestLargeCollectionReportsItsRealSizeOnAllRoutes(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens)
	n.createDatabase(t, head.Settings{})
	c := n.dialDatabase(t, nodetest.AdminToken, 9)
	c.Want("set small abc", "OK")
	c.Fill("big", 1000) // of 200 bytes each
	check := func(name string) {
		t.Helper()
		for _, query := range []string{"", "prefix=9/&values=1", "prefix=9/&delimiter=:", "limit=1&prefix=9/" + name[:2]} {
			got := listedSizes(t, n.AskAs(t, nodetest.AdminToken, "GET", "/-/keys?"+query, ""))
			if size := got["9/"+name]; size < 200_000 || size > 220_000 || got["9/small"] > 3 {
				t.Errorf("%s, listed with %q: got %v, want about 200,000 bytes", name, query, got)
			}
		}
		n.WantResponse(t, nodetest.AdminToken, "GET /-/ui/keys?db=9", `200 class="n size">20`)
		if size, _ := strconv.Atoi(c.Do("memory", "usage", name)); size < 200_000 || size > 230_000 {
			t.Errorf("%s: got a memory usage of %d, want about 200,000 bytes", name, size)
		}
	}
	check("big")
	c.Want("rename big renamed", "OK")
	c.Want("set big x", "OK")
	check("renamed")
	long := strings.Repeat("long", 60) // the keys of its pages repeat only a part of it
	c.Want("del renamed", "1")
	c.Fill(long, 1000)
	check(long)
}

func TestLongKeysAreNotReportedAsRenamed(t *testing.T) {
	t.Parallel()
	r := runWithDatabase9(t)
	c := r.DialDatabase(t)
	c.Want(`eval "for i = 1, 300 do redis.call('set', 'job' .. i, i) end" 0`, "nil")
	c.Want("set "+strings.Repeat("string", 60)+" v", "OK")
	c.Fill(strings.Repeat("queue", 60), 100)
	finder := sizes.Finder{Store: r.store}
	search := sizes.Search{Prefix: "9/", Skip: func(string) string { return "" }, Count: 3, MaxKeys: 200}
	cluster.Await(t, 20*time.Second, "only the collection, with its length", func() error {
		if got, _ := finder.Largest(search); len(got) != 1 || got[0].IsMoved || got[0].Len != 100 {
			return fmt.Errorf("got %+v", got)
		}
		return nil
	})
}

// readCounter counts the records that are read from a store.
type readCounter struct {
	sizes.Store
	reads int
}

func (c *readCounter) Get(key string) (replication.Record, error) {
	c.reads++
	return c.Store.Get(key)
}

func TestMeasuringCollectionsDoesNotReadOtherRecords(t *testing.T) {
	t.Parallel()
	r := runWithDatabase9(t)
	c := r.DialDatabase(t)
	c.Want(`eval "for i = 1, 300 do redis.call('set', 'job' .. i, i) end" 0`, "nil")
	c.Fill("queue", 100)
	store := &readCounter{Store: r.store}
	finder := sizes.Finder{Store: store}
	countReads := func() int {
		t.Helper()
		page, _, err := r.router().List(t.Context(), replication.Span{Prefix: "9/", Limit: 1000}, replication.LevelQuorum)
		store.reads = 0
		finder.Correct(page.Keys)
		if err != nil || len(page.Keys) != 301 || page.Keys[300].Size < 20_000 {
			t.Fatalf("got %d keys and %v, want 301 that end with the large collection", len(page.Keys), err)
		}
		return store.reads
	}
	if got := countReads(); got != 1 {
		t.Errorf("got %d reads, want only that of the root", got)
	}
	c.Want("rename queue renamed", "OK")
	countReads()
	if got := countReads(); got != 1 {
		t.Errorf("got %d reads after the renamed root was found, want 1", got)
	}

	search := sizes.Search{Prefix: "9/", Skip: func(string) string { return "" }, Count: 3, MaxKeys: 100}
	unaware := sizes.Finder{Store: store}
	if got, _ := unaware.Largest(search); len(got) != 1 || !got[0].IsMoved || got[0].Key != "9/queue" {
		t.Errorf("got %+v, want the pages under their first key, because the search is too short", got)
	}
	search.Hints = []string{"9/renamed"}
	if got, _ := unaware.Largest(search); len(got) != 1 || got[0].Key != "9/renamed" || got[0].Len != 100 {
		t.Errorf("with a hint: got %+v, want the renamed collection", got)
	}
}

func TestDatabasesPageKnowsDatabaseZero(t *testing.T) {
	t.Parallel()
	r := run(t, Config{AtomicDatabases: []string{"0-15"}})
	nodetest.Await(t, "the databases", func() bool { return len(dbhealth.Numbers(r.databaseHealth(), dbhealth.Ready)) == 16 })
	c := r.DialDatabase(t)
	c.Want("select 0", "OK")
	nodetest.Await(t, "a write", func() bool { return c.Do("set", "k", "v") == "OK" })
	c.Fill("queue", 100)
	want := regexp.MustCompile(`collections Database 0 ready 2 .* queue 100 fields, \S+ kB Empty .*: 1-15 `)
	nodetest.Await(t, "the row of database 0", func() bool {
		return want.MatchString(markup.ReplaceAllString(r.Ask(t, "GET", "/-/ui/databases", ""), " "))
	})
}

// dialDatabase returns a connection with a token to a database.
func (n *sharedNode) dialDatabase(t *testing.T, token string, database int) nodetest.DatabaseClient {
	t.Helper()
	c := nodetest.DatabaseClient{RedisClient: n.DialRedis(t)}
	_ = c.SetDeadline(time.Now().Add(3 * time.Minute))
	c.Want("auth "+token, "OK")
	c.Want(fmt.Sprint("select ", database), "OK")
	return c
}

var markup = regexp.MustCompile(`(\s|<[^>]*>)+`)

func TestDatabasesPageLeadsToTheLargestCollections(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.RedisTokens)
	n.createDatabase(t, head.Settings{})
	for _, number := range []int{1, 2, 3, 4, 7} {
		if _, err := n.databases.Catalogue.Create(t.Context(), number, head.Settings{}); err != nil {
			t.Fatal(err)
		}
	}
	queue, shop, zero := n.dialDatabase(t, nodetest.AdminToken, 9), n.dialDatabase(t, nodetest.ShopToken, 1), n.dialDatabase(t, nodetest.AdminToken, 0)
	for name, fields := range map[string]int{"smallest": 100, "<third>": 200, "staged": 400, "first": 800} {
		queue.Fill(name, fields)
	}
	queue.Want("rename staged second", "OK")
	shop.Fill("carts", 50)
	shop.Want("set text "+strings.Repeat("x", 20_000), "OK")
	zero.Fill("config/web/pages", 100)
	if _, err := n.databases.Recovery.BeginRestore(t.Context(), 7, false); err != nil {
		t.Fatal(err)
	}
	textAs := func(token string) string {
		return markup.ReplaceAllString(n.AskAs(t, token, "GET", "/-/ui/databases", ""), " ")
	}
	largest := regexp.MustCompile(`Database 9 ready 4 .* first 800 fields, 1\d\d kB second 400 fields, \S+ kB ` +
		`&lt;third&gt; 200 fields, \S+ kB (Plain keys .*)?Empty and unused databases: 2-4 `)
	nodetest.Await(t, "the page lists the written collections", func() bool { return largest.MatchString(textAs(nodetest.AdminToken)) })
	n.WantResponse(t, nodetest.AdminToken, "GET /-/ui/databases", `200 href="/-/ui/value?key=9%2Ffirst"`)

	for token, parts := range map[string][]string{
		nodetest.AdminToken:   {"Database 1 ready 2 ", "carts 50 fields", "config/web/pages 100 fields", "Database 7 restoring", "!1/carts", "!text"},
		nodetest.ShopToken:    {"carts 50 fields", "!Database 9", "!Database 7", "!first", "!config/", "!2-4"},
		nodetest.WebToken:     {"config/web/pages 100 fields", "!carts", "!Database 9"},
		nodetest.MonitorToken: {"Database 9 ready 4 ", "!first", "!carts", "!config/"},
	} {
		page := textAs(token)
		for _, part := range parts {
			if text, isUnwanted := strings.CutPrefix(part, "!"); strings.Contains(page, text) == isUnwanted {
				t.Errorf("as %s, want %q in: %s", token, part, page)
			}
		}
	}
}
