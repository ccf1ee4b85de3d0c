package node

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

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

func TestTheCopyIntoDatabaseZero(t *testing.T) {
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

func TestTheCopyIntoDatabaseZeroMustFitOnEveryMember(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Name: "a", AnyKeys: true})
	small := newNode(Config{Name: "small", Data: t.TempDir(), Bind: loopback, AnyKeys: true, Join: []string{a.Address()}})
	small.budget.Index = smallIndex
	cluster.Must(t, small.open(t.Context()))
	b := started(t, small)
	nodetest.Await(t, "two members", func() bool { return b.status.Ready() == nil && b.membership.Snapshot().Known() == 2 })
	for i := 0; b.store.IndexMemory().Used < smallIndex*3/4; i++ {
		a.AwaitResponse(t, http.MethodPut, fmt.Sprintf("/k%0200d", i), "value", "201")
	}
	a.AwaitResponse(t, http.MethodPut, "/-/databases/0?copy=1&force=1", "", "does not fit: small lacks")
	if a.databases.Store.HasHead(0) {
		t.Error("the creation has started")
	}
}

func TestDroppingACopyThatLacksMemoryFreesThatMemory(t *testing.T) {
	t.Parallel()
	const limit = 1 << 20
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

func TestARestorePassesOnASharedDatabaseZero(t *testing.T) {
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

func TestARestoreDoesNotConvertPlainKeys(t *testing.T) {
	t.Parallel()
	source := run(t, Config{AtomicDatabases: []string{"5"}})
	source.AwaitResponse(t, http.MethodPut, "/5/job", "redis", "201")
	file, _ := source.download(t)
	n := run(t, Config{AnyKeys: true})
	n.AwaitResponse(t, http.MethodPut, "/5/report", "http", "201")
	n.AwaitResponse(t, http.MethodPost, "/-/restore?replace=1", file, "which a restore does not convert")
	n.AwaitResponse(t, http.MethodGet, "/-/databases", "", `{"databases":[]}`)
}
