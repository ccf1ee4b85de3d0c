package node

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/dbhealth"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/sizes"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/cluster"
)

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

func TestALargeCollectionHasItsRealSizeEverywhere(t *testing.T) {
	t.Parallel()
	n := runShared(t, sharedTokens)
	n.createDatabase(t, head.Settings{})
	c := n.dialDatabase(t, adminToken, 9)
	c.want("set small abc", "OK")
	c.fill("big", 1000) // of 200 bytes each
	check := func(name string) {
		t.Helper()
		for _, query := range []string{"", "prefix=9/&values=1", "prefix=9/&delimiter=:", "limit=1&prefix=9/" + name[:2]} {
			got := listedSizes(t, n.askAs(t, adminToken, "GET", "/-/keys?"+query, ""))
			if size := got["9/"+name]; size < 200_000 || size > 220_000 || got["9/small"] > 3 {
				t.Errorf("%s, listed with %q: got %v, want about 200,000 bytes", name, query, got)
			}
		}
		n.wantResponse(t, adminToken, "GET /-/ui/keys?db=9", `200 class="n size">20`)
		if size, _ := strconv.Atoi(c.do("memory", "usage", name)); size < 200_000 || size > 230_000 {
			t.Errorf("%s: got a memory usage of %d, want about 200,000 bytes", name, size)
		}
	}
	check("big")
	c.want("rename big renamed", "OK")
	c.want("set big x", "OK")
	check("renamed")
	long := strings.Repeat("long", 60) // the keys of its pages repeat only a part of it
	c.want("del renamed", "1")
	c.fill(long, 1000)
	check(long)
}

func TestLongKeysAreNotReportedAsRenamed(t *testing.T) {
	t.Parallel()
	r := runWithDatabase9(t)
	c := r.dialDatabase(t)
	c.want(`eval "for i = 1, 300 do redis.call('set', 'job' .. i, i) end" 0`, "nil")
	c.want("set "+strings.Repeat("string", 60)+" v", "OK")
	c.fill(strings.Repeat("queue", 60), 100)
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
	c := r.dialDatabase(t)
	c.want(`eval "for i = 1, 300 do redis.call('set', 'job' .. i, i) end" 0`, "nil")
	c.fill("queue", 100)
	store := &readCounter{Store: r.store}
	finder := sizes.Finder{Store: store}
	countReads := func() int {
		t.Helper()
		page, _, err := r.router.List(t.Context(), replication.Span{Prefix: "9/", Limit: 1000}, replication.LevelQuorum)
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
	c.want("rename queue renamed", "OK")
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

func TestTheDatabasesPageKnowsDatabaseZero(t *testing.T) {
	t.Parallel()
	r := run(t, Config{AtomicDatabases: []string{"0-15"}})
	awaitTrue(t, "the databases", func() bool { return len(dbhealth.Numbers(r.databaseHealth(), dbhealth.Ready)) == 16 })
	c := r.dialDatabase(t)
	c.want("select 0", "OK")
	awaitTrue(t, "a write", func() bool { return c.do("set", "k", "v") == "OK" })
	c.fill("queue", 100)
	want := regexp.MustCompile(`collections Database 0 ready 2 .* queue 100 fields, \S+ kB Empty .*: 1-15 `)
	awaitTrue(t, "the row of database 0", func() bool {
		return want.MatchString(markup.ReplaceAllString(r.ask(t, "GET", "/-/ui/databases", ""), " "))
	})
}

// dialDatabase returns a connection with a token to a database.
func (n *sharedNode) dialDatabase(t *testing.T, token string, database int) databaseClient {
	t.Helper()
	c := databaseClient{n.dialRedis(t)}
	_ = c.SetDeadline(time.Now().Add(3 * time.Minute))
	c.want("auth "+token, "OK")
	c.want(fmt.Sprint("select ", database), "OK")
	return c
}

var markup = regexp.MustCompile(`(\s|<[^>]*>)+`)

func TestTheDatabasesPageLeadsToTheLargestCollections(t *testing.T) {
	t.Parallel()
	n := runShared(t, redisTokens)
	n.createDatabase(t, head.Settings{})
	for _, number := range []int{1, 2, 3, 4, 7} {
		if _, err := n.databases.Catalogue.Create(t.Context(), number, head.Settings{}); err != nil {
			t.Fatal(err)
		}
	}
	queue, shop, zero := n.dialDatabase(t, adminToken, 9), n.dialDatabase(t, shopToken, 1), n.dialDatabase(t, adminToken, 0)
	for name, fields := range map[string]int{"smallest": 100, "<third>": 200, "staged": 400, "first": 800} {
		queue.fill(name, fields)
	}
	queue.want("rename staged second", "OK")
	shop.fill("carts", 50)
	shop.want("set text "+strings.Repeat("x", 20_000), "OK")
	zero.fill("config/web/pages", 100)
	if _, err := n.databases.Recovery.BeginRestore(t.Context(), 7, false); err != nil {
		t.Fatal(err)
	}
	textAs := func(token string) string {
		return markup.ReplaceAllString(n.askAs(t, token, "GET", "/-/ui/databases", ""), " ")
	}
	largest := regexp.MustCompile(`Database 9 ready 4 .* first 800 fields, 1\d\d kB second 400 fields, \S+ kB ` +
		`&lt;third&gt; 200 fields, \S+ kB (Plain keys .*)?Empty and unused databases: 2-4 `)
	awaitTrue(t, "the page lists the written collections", func() bool { return largest.MatchString(textAs(adminToken)) })
	n.wantResponse(t, adminToken, "GET /-/ui/databases", `200 href="/-/ui/value?key=9%2Ffirst"`)

	for token, parts := range map[string][]string{
		adminToken:   {"Database 1 ready 2 ", "carts 50 fields", "config/web/pages 100 fields", "Database 7 restoring", "!1/carts", "!text"},
		shopToken:    {"carts 50 fields", "!Database 9", "!Database 7", "!first", "!config/", "!2-4"},
		webToken:     {"config/web/pages 100 fields", "!carts", "!Database 9"},
		monitorToken: {"Database 9 ready 4 ", "!first", "!carts", "!config/"},
	} {
		page := textAs(token)
		for _, part := range parts {
			if text, isUnwanted := strings.CutPrefix(part, "!"); strings.Contains(page, text) == isUnwanted {
				t.Errorf("as %s, want %q in: %s", token, part, page)
			}
		}
	}
}
