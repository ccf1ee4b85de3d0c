package node

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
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

func TestStandaloneNodeWithEmptyDatabasesStartsEmptyOnceItHasSeeds(t *testing.T) {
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

// awaitProblem waits until the verdict on the node's view has a problem whose description contains want.
func (r *running) awaitProblem(t *testing.T, code verdict.Code, want string) {
	t.Helper()
	cluster.Await(t, time.Minute, string(code), func() error {
		view := client.View{Server: "http://" + r.Address()}
		body := strings.TrimPrefix(r.Ask(t, http.MethodGet, "/-/members", ""), "200 ")
		if err := json.Unmarshal([]byte(body), &view.Members); err != nil {
			return err
		}
		problems := verdict.Of([]client.View{view}, time.Now()).Problems
		matches := func(p verdict.Problem) bool { return p.Code == code && strings.Contains(p.What, want) }
		if !slices.ContainsFunc(problems, matches) {
			return fmt.Errorf("the problems are %+v", problems)
		}
		return nil
	})
}

func TestListedDatabasesWaitForAllMembersAndHideNoData(t *testing.T) {
	t.Parallel()
	cfg := Config{Name: "a", Data: t.TempDir(), AnyKeys: true}
	a := run(t, cfg)
	cfg.Join = []string{a.Address()}
	configs := []Config{cfg, cfg}
	var others []*running
	for i, name := range []string{"b", "c"} {
		configs[i].Name = name
		configs[i].Data = t.TempDir()
		others = append(others, run(t, configs[i]))
	}
	nodetest.AwaitStates(t, "3: alive alive alive", a, others[0], others[1])
	for _, n := range others { // a member that stops before it is synced cannot return without the third
		nodetest.Await(t, "a synced member", func() bool { return n.replication.Syncer.Synced() && n.status.Ready() == nil })
	}
	a.AwaitResponse(t, http.MethodPut, "/1/session?w=all", "2", "201")
	others[1].Stop(t)()
	others[0].Stop(t)()
	configs[0].AtomicDatabases = []string{"1-2", "3:redeliver"}
	b := run(t, configs[0])

	const cause = "the creation needs nodes that are down or unreachable, because they may use --keys any"
	b.awaitProblem(t, verdict.CodeDatabaseOrdinary, "Database 1 is listed in --atomic-db, but its keys are not converted yet")
	b.awaitProblem(t, verdict.CodeDatabasePending, "Databases 2, 3 do not exist yet and reject writes: "+cause)
	b.AwaitResponse(t, http.MethodPost, "/1/session?add=1", "", "200 3")
	c := b.DialZero(t)
	c.Want("select 1", "OK")
	c.Want("get session", "-TRYAGAIN ...")
	c.Reconnect()
	c.Want("select 2", "OK")
	for _, line := range []string{"set first 1", "brpop jobs 1"} {
		c.Want(line, "-TRYAGAIN ...")
		c.Reconnect()
	}
	b.AwaitResponse(t, http.MethodGet, "/2/first", "", "404")
	b.AwaitResponse(t, http.MethodPut, "/2/first", "1", "Database 2 is not ready yet")
	for path, want := range map[string]string{
		"/-/members":      `{"number":2,"state":"pending","unavailable":true,"waits_for":"` + cause,
		"/-/databases":    `{"databases":[{"number":2,"state":"pending"`,
		"/-/metrics":      `snakes_atomic_unavailable{db="2"} 1`,
		"/-/ui/databases": "<em>pending</em>",
	} {
		b.AwaitResponse(t, http.MethodGet, path, "", want)
	}

	run(t, configs[1])
	c.Retry("msetnx first 1 second 2", "1")
	a.AwaitResponse(t, http.MethodGet, "/-/databases", "", `{"number":3,"state":"ready","redeliver":true`)
	a.AwaitResponse(t, http.MethodGet, "/-/databases", "", `{"number":1,"state":"ready"`)
	c.Want("select 1", "OK")
	c.Retry("incr session", "4")
}

func TestListedDatabasesSurviveARestartWithoutAMember(t *testing.T) {
	t.Parallel()
	cfg := Config{AtomicDatabases: []string{"0-3"}}
	a, b := runTwo(t, cfg)
	cfg = Config{Name: "c", Data: t.TempDir(), Join: []string{a.Address()}, AtomicDatabases: cfg.AtomicDatabases}
	c := run(t, cfg)
	nodetest.AwaitStates(t, "3: alive alive alive", a, b, c)
	nodetest.Await(t, "all databases", func() bool {
		all, err := c.databases.Catalogue.List(t.Context())
		isPending := func(info admin.Info) bool { return info.State != head.Ready }
		return err == nil && len(all) == 4 && !slices.ContainsFunc(all, isPending)
	})
	b.Stop(t)()
	c.Stop(t)()
	c = run(t, cfg)
	nodetest.Await(t, "a ready node", func() bool { return c.status.Ready() == nil })
	c.DialZero(t).Retry("msetnx a 1 b 2", "1")
}

const refusedZero = "-ERR ...'snakes db create 0 --copy' to give Redis clients a copy of the keys without a number, " +
	"or 'snakes db create 0 --yes' to start empty. Over HTTP, send PUT /-/databases/0 with copy=1 or force=1. " +
	"HTTP clients keep their keys either way."

// forgetPristine does to the data of a stopped node what release 1.13.0 does when it starts.
func forgetPristine(t *testing.T, n *running) {
	t.Helper()
	cluster.Must(t, os.RemoveAll(filepath.Join(n.cfg.Data, "state", "pristine")))
}

// upgradeInPlace restarts a node as if release 1.13.0 had run on its data in between.
func upgradeInPlace(t *testing.T, n *running) *running {
	t.Helper()
	n.Stop(t)()
	forgetPristine(t, n)
	return run(t, Config{Data: n.cfg.Data, AnyKeys: true})
}

// runUpgraded returns an upgraded node with keys whose values are their names.
func runUpgraded(t *testing.T, keys ...string) *running {
	t.Helper()
	n := run(t, Config{AnyKeys: true})
	for _, key := range keys {
		n.AwaitResponse(t, http.MethodPut, "/"+key, key, "201")
	}
	return upgradeInPlace(t, n)
}

func (r *running) download(t *testing.T) (file string, isShared bool) {
	t.Helper()
	nodetest.Await(t, "a ready node", func() bool { return r.status.Ready() == nil })
	var saved bytes.Buffer
	response, err := http.Get("http://" + r.Address() + "/-/backup")
	cluster.Must(t, err)
	defer response.Body.Close()
	_, err = saved.ReadFrom(response.Body)
	cluster.Must(t, err)
	file = saved.String()
	from, err := backup.NewReader(&saved)
	cluster.Must(t, err)
	return file, from.IsZeroShared()
}

func TestRedisClientsOfASharedDatabaseZeroAreRefusedUntilTheChoice(t *testing.T) {
	t.Parallel()
	n := runUpgraded(t, "cart")
	nodetest.Await(t, "the mark", func() bool { return n.countRecords(admin.SharedMarkKey) == 1 })
	if health := n.databaseHealth(); len(health) > 0 {
		t.Errorf("got %+v before any Redis client was refused", health)
	}
	c := n.DialZero(t)
	for _, line := range []string{"get cart", "set cart 1", "dbsize", "flushdb"} {
		c.Retry(line, refusedZero)
	}
	c.Retry("publish channel message", "0")
	n.awaitProblem(t, verdict.CodeDatabaseShared, "Redis commands on keys fail in database 0")
	n.AwaitResponse(t, http.MethodPut, "/-/databases/0", "", "error:shared-keys")

	n.AwaitResponse(t, http.MethodPut, "/-/databases/0?force=1", "", `"state":"ready"`)
	n.AwaitResponse(t, http.MethodPut, "/-/databases/0?copy=1", "", "nothing was copied")
	n.AwaitResponse(t, http.MethodDelete, "/-/databases/0", "", "204")
	if _, isShared := n.download(t); isShared || len(n.databaseHealth()) > 0 {
		t.Errorf("after a drop, the backup is shared: %t, and the health is %+v", isShared, n.databaseHealth())
	}
	c.Retry("incr cart", "1")
	n.AwaitResponse(t, http.MethodGet, "/cart", "", "200 cart")

	// The earlier choice does not cover what Redis clients write during a downgrade.
	n.AwaitResponse(t, http.MethodDelete, "/-/databases/0?force=1", "", "204")
	upgradeInPlace(t, n).DialZero(t).Retry("get cart", refusedZero)
}

func TestKeysThatArriveAfterTheUpgradeNeedNoChoice(t *testing.T) {
	t.Parallel()
	n := runUpgraded(t, "5/numbered")
	nodetest.Await(t, "the end of the upgrade", func() bool { return !n.databases.Catalogue.MayBeShared() })
	n.AwaitResponse(t, http.MethodPut, "/config", "http", "201")
	n.Stop(t)()
	run(t, Config{Data: n.cfg.Data}).DialZero(t).Retry("incr config", "1")
}

func TestCopyIntoDatabaseZeroKeepsTheOriginalKeys(t *testing.T) {
	t.Parallel()
	almostTooLong := strings.Repeat("a", 254)
	shortened := client.ShortenName(strings.Repeat("b", 300))
	n := runUpgraded(t, "cart", "both", "0/both", "0/own", "5/other", "%01/-/x", almostTooLong, shortened)
	n.AwaitResponse(t, http.MethodPut, "/session?ttl=1000s", "1", "201")
	const create = "/-/databases/0?copy=1"
	n.AwaitResponse(t, http.MethodPut, "/-/databases/5?copy=1", "", "only to database 0")
	n.AwaitResponse(t, http.MethodPut, create, "", "1 name exists both without a number and under 0/, such as both.")
	c := n.DialZero(t)
	c.Retry("get cart", refusedZero)

	n.AwaitResponse(t, http.MethodPut, create+"&force=1", "", `"keys":7`)
	for name, want := range map[string]string{
		"cart": "cart", "both": "0/both", "own": "0/own", "/-/x": "%01/-/x", almostTooLong: almostTooLong,
	} {
		c.Retry("get "+name, want)
	}
	c.Retry("keys aaa*", "["+almostTooLong+"]")
	c.Retry("expire session 900 lt", "1")
	c.Retry("ttl cart", "-1")
	c.Retry("del cart", "1")
	for _, want := range []string{`"keys":6`, "with that number: 5.", "shortened names of 1 long key"} {
		n.AwaitResponse(t, http.MethodPut, create, "", want) // a repetition copies nothing
	}
	c.Retry("flushdb", "OK")
	for _, key := range []string{"cart", "both", "5/other"} {
		n.AwaitResponse(t, http.MethodGet, "/"+key, "", "200 "+key)
	}
}

func TestCopyIntoDatabaseZeroMustFitOnEveryMember(t *testing.T) {
	t.Parallel()
	const limit = 30_000
	a := run(t, Config{Name: "a", AnyKeys: true})
	small := newNode(Config{Name: "small", Data: t.TempDir(), Bind: loopback, AnyKeys: true, Join: []string{a.Address()}})
	small.budget.Index = limit
	cluster.Must(t, small.open(t.Context()))
	b := started(t, small)
	nodetest.Await(t, "two members", func() bool { return b.status.Ready() == nil && b.membership.Snapshot().Known() == 2 })
	for i := 0; b.store.IndexMemory().Used < limit*3/4; i++ {
		a.AwaitResponse(t, http.MethodPut, fmt.Sprintf("/k%0200d", i), "value", "201")
	}
	a.AwaitResponse(t, http.MethodPut, "/-/databases/0?copy=1&force=1", "", "does not fit: small lacks")
	if a.databases.Store.HasHead(0) {
		t.Error("the creation has started")
	}
}

func TestDroppingACopyThatLacksMemoryFreesThatMemory(t *testing.T) {
	t.Parallel()
	const limit = 512 << 10 // holds more keys than one batch of the copy
	opened := newNode(Config{Data: t.TempDir(), Bind: loopback, AnyKeys: true, TombstoneAge: time.Second})
	opened.budget.Index = limit
	cluster.Must(t, opened.open(t.Context()))
	opened.status.Index = func() client.Index { return client.Index{} } // so that the copy starts
	n := started(t, opened)
	for i := 0; n.store.IndexMemory().Used < limit*9/10; i++ {
		n.AwaitResponse(t, http.MethodPut, fmt.Sprintf("/k%0240d", i), "value", "201")
	}
	var copying sync.WaitGroup
	defer copying.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	copying.Go(func() { _, _ = n.databases.Catalogue.CopyZero(ctx, head.Settings{}, false) }) // the drop fails it
	nodetest.Await(t, "a full index", func() bool { return n.index.Admit("new", false) != nil })
	if health := n.databaseHealth(); len(health) != 1 || !health[0].Copying {
		t.Fatalf("got %+v, want a copy in progress", health)
	}
	cluster.Must(t, n.databases.Catalogue.Drop(t.Context(), 0, true))
	n.AwaitResponse(t, http.MethodPut, "/new", "value", "201")
}

func TestRestorePreservesASharedDatabaseZero(t *testing.T) {
	t.Parallel()
	shared, isShared := runUpgraded(t, "cart").download(t)
	if !isShared {
		t.Fatal("the backup of an upgraded cluster does not carry the state")
	}
	n := run(t, Config{})
	n.AwaitResponse(t, http.MethodPost, "/-/restore?dry-run=1", shared, `"http_only":1`)
	if _, isShared := n.download(t); isShared {
		t.Error("a dry run has made database 0 shared")
	}
	n.AwaitResponse(t, http.MethodPost, "/-/restore?as-new=1", shared, `"http_only":1`)
	n.DialZero(t).Retry("get cart", refusedZero)

	n = run(t, Config{})
	n.AwaitResponse(t, http.MethodPost, "/-/restore?db=0&into=0", shared, `"replaced":[0]`)
	n.AwaitResponse(t, http.MethodPost, "/-/restore", shared, "error:shared-keys")
	n.AwaitResponse(t, http.MethodGet, "/cart", "", "404")
	n.AwaitResponse(t, http.MethodPost, "/-/restore?http-only=1", shared, `"written":1`)
	n.DialZero(t).Retry("get cart", "cart")

	n = run(t, Config{})
	n.AwaitResponse(t, http.MethodPost, "/-/restore?http-only=1", shared, `"written":1`)
	separate, isShared := n.download(t)
	if isShared {
		t.Error("the backup of a new cluster carries the state")
	}
	n.DialZero(t).Retry("incr cart", "1")
	n.AwaitResponse(t, http.MethodPost, "/-/restore", separate, `"present":1`)
	withZero, _ := n.download(t)

	n = run(t, Config{})
	n.AwaitResponse(t, http.MethodPost, "/-/restore", separate, `"written":1`)
	n.AwaitResponse(t, http.MethodPost, "/-/restore", withZero, `"replaced":[0]`)
	n.DialZero(t).Retry("incr cart", "2")
}

func TestRestoreDoesNotConvertPlainKeys(t *testing.T) {
	t.Parallel()
	source := run(t, Config{AtomicDatabases: []string{"5"}})
	source.AwaitResponse(t, http.MethodPut, "/5/job", "redis", "201")
	file, _ := source.download(t)
	n := run(t, Config{AnyKeys: true})
	n.AwaitResponse(t, http.MethodPut, "/5/report", "http", "201")
	n.AwaitResponse(t, http.MethodPost, "/-/restore?replace=1", file, "which a restore does not convert")
	n.AwaitResponse(t, http.MethodGet, "/-/databases", "", `{"databases":[]}`)
}

func TestPutCreatesItsDatabase(t *testing.T) {
	t.Parallel()
	r := run(t, Config{})
	r.Call(t, "GET /5/name").Want("404 ...")
	r.Call(t, "PUT /5/a//b x").Want("400 ...")
	if got := r.databases.Store.Local(); len(got) > 0 {
		t.Errorf("got the databases %v, want none after a read and a rejected write", got)
	}
	r.Call(t, "PUT /5/name ann").Want("201")
	if got := r.databases.Store.Local(); !slices.Equal(got, []int{5}) {
		t.Errorf("got the databases %v, want 5", got)
	}
	r.DialRedis(t).Want("select 5", "+OK", "get name", "ann")
	r.Call(t, "DELETE /5/name").Want("204")
	r.Call(t, "GET /5/name").Want("404 ...")
	r.Call(t, "DELETE /6/name").Want("204")
	large := strings.Repeat("v", DefaultMaxValue+1)
	run(t, Config{Memory: nodetest.MediumNode}).Call(t, "PUT /7/large "+large).Want("201")
}

func TestNumberedKeyStaysPlainUntilARedisClientUsesItsDatabase(t *testing.T) {
	t.Parallel()
	r := run(t, Config{})
	r.Call(t, "PUT /2024/report text").Want("201")
	r.DialRedis(t).Want("set k v", "+OK", "flushall", "+OK", "select 2024", "+OK", "ping", "+PONG")
	r.Call(t, "GET /2024/report").Want("200 text")
	if meta, err := r.store.Lookup("2024/report"); err != nil || meta.Version.IsWriteBack() || r.databases.Store.HasHead(2024) {
		t.Errorf("got %+v and %v, want a plain key outside any database", meta, err)
	}
	c := r.DialRedis(t)
	c.Want("select 2024", "+OK")
	nodetest.Await(t, "the converted key", func() bool { return c.Do("get", "report") == "text" })
	r.Call(t, "GET /2024/report").Want("200 text")
}

func TestNodeThatIsItsOnlySeedCreatesTheListedDatabases(t *testing.T) {
	t.Parallel()
	first := run(t, Config{}) // only to find a port that is free for TCP and UDP
	address := first.Address()
	first.Stop(t)()
	r := run(t, Config{Port: first.endpoint.port, Join: []string{address}, AtomicDatabases: []string{"0-3"}})
	nodetest.Await(t, "the databases, without any client", func() bool {
		view := r.status.View()
		return verdict.AreDatabasesReady(&view, "0-3")
	})
}

func TestMissingAbsoluteBackupDirectoryIsReportedUntilItExists(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "unmounted")
	r := run(t, Config{BackupTo: dir, BackupInterval: time.Second})
	r.awaitProblem(t, verdict.CodeBackupFailed, "unmounted does not exist; create or mount it")
	r.AwaitResponse(t, http.MethodGet, "/-/members", "", `"reason":"open `)
	seen := string(wire.EncodeLine(api.RestrictView(r.status.View(), token.Grant{Role: token.Monitor}).Backups))
	if strings.Contains(seen, "does not exist") || strings.Contains(seen, `"reason"`) {
		t.Errorf("a monitor sees an error text: %s", seen)
	}
	cluster.Must(t, os.Mkdir(dir, 0o700))
	nodetest.Await(t, "a backup without warnings", func() bool {
		status := r.backups.Status()
		return status.Last != nil && status.Failure == nil && status.DestinationError == ""
	})
}

func TestHTTPWritesCreateOnlyStandardDatabases(t *testing.T) {
	t.Parallel()
	a, b, absent := runThree(t, Config{})
	absent.Stop(t)()
	a.AwaitResponse(t, "PUT", "/15/job:1", "v", "201")
	a.AwaitResponse(t, "DELETE", "/3/a/b", "", "204")
	a.Call(t, "PUT /16/job:1 v").Want("201")
	a.Call(t, "DELETE /2024/report").Want("204")
	if got := a.databases.Store.Local(); !slices.Equal(slices.Sorted(slices.Values(got)), []int{3, 15}) {
		t.Errorf("got the databases %v, want 3 and 15", got)
	}
	c := a.DialRedis(t)
	c.Want("select 77", "+OK")
	if got := c.Do("get", "key"); !strings.HasPrefix(got, "-TRYAGAIN") || !strings.Contains(got, "above 15") {
		t.Errorf("the first use of database 77 without a member: got %s, want the reason", got)
	}
	b.Stop(t)()
	a.AwaitResponse(t, "PUT", "/17/first?w=1", "v", "201")
}

func TestStandardPrefixStaysPlainWhileItHasPlainKeys(t *testing.T) {
	t.Parallel()
	r := run(t, Config{})
	r.Call(t, "PUT /ready v").Want("201")
	_, err := r.replication.Write(t.Context(), replication.Write{Key: "5/old"}) // as through a node with --keys any
	cluster.Must(t, err)
	for _, request := range []string{
		"PUT /5/z:new v", "DELETE /5/old", "PUT /5/a:new v", "DELETE /5/z:new", "DELETE /5/other", "DELETE /5/a:new",
		"DELETE /5/a:new", // a retry
	} {
		method, _, _ := strings.Cut(request, " ")
		r.Call(t, request).Want(map[string]string{"PUT": "201", "DELETE": "204"}[method])
		if r.databases.Store.HasHead(5) {
			t.Fatalf("%s has created the database", request)
		}
	}
	r.Call(t, "PUT /5/new v").Want("201")
	if !r.databases.Store.HasHead(5) {
		t.Error("a write under a prefix that has only tombstones has created no database")
	}
}
