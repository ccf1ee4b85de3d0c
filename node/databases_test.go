package node

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestKeysOfADatabaseAreReachableOverHTTPButNotFromDatabaseZero(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.DialDatabase(t)
	wantHTTP := func(method, path, body, want string) {
		t.Helper()
		if got := b.Ask(t, method, path, body); !strings.HasPrefix(got, want) {
			t.Errorf("%s %s: got %s, want %s", method, path, got, want)
		}
	}
	c.Want("set n 1", "OK")
	wantHTTP("GET", "/9/n", "", "200 1")
	wantHTTP("PUT", "/9/n?w=1", "5", "20")
	c.Want("incr n", "6")
	zero := b.DialDatabase(t)
	zero.Want("select 0", "OK")
	zero.Want("incr 9/n", "1")
	zero.Want("flushdb", "OK")
	wantHTTP("PUT", "/9/m", "1", "201")
	c.Want("mget n m", "[6 1]")
	wantHTTP("DELETE", "/9/m", "", "204")
	c.Want("mset p1 1 p2 2", "OK")
	deleted, _, err := b.router().DeletePrefix(t.Context(), replication.PrefixDeletion{Prefix: "9/p"})
	if err != nil || deleted.Keys != 2 {
		t.Errorf("delete by prefix: got %+v, %v", deleted, err)
	}
	c.Want("dbsize", "1")
	zero.Want("flushall", "OK")
	c.Want("msetnx n 1 m 1", "1")
}

func TestPagesAreReclaimed(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.DialDatabase(t)
	for _, removal := range []string{"del big", "pexpire big 50", "set big text", "flushdb"} {
		c.Fill("first", 500)
		c.Want("rename first big", "OK")
		c.Want("keys *", "[big]")
		c.Want("hlen big", "500")
		if a.countRecords(replication.PagePrefix) < 10 {
			t.Fatal("the hash has no pages")
		}
		c.Want(removal, "...")
		nodetest.Await(t, "the sweep after "+removal, func() bool { return a.countRecords(replication.InternalPrefix) == 1 })
	}
}

func TestCreatingAndDroppingADatabase(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{AnyKeys: true})
	c := b.DialDatabase(t)
	b.Call(t, "PUT /9/key 1").Want("201")
	if _, err := a.databases.Catalogue.Create(t.Context(), 9, head.Settings{}); !errors.Is(err, errkind.ErrDatabaseState) {
		t.Errorf("create with a key: got %v", err)
	}
	b.Call(t, "DELETE /9/key").Want("204")
	for _, want := range []bool{true, false} {
		if isNew, err := a.databases.Catalogue.Create(t.Context(), 9, head.Settings{}); isNew != want || err != nil {
			t.Errorf("create: got %t, %v, want %t", isNew, err, want)
		}
	}
	c.Fill("key", 500)
	if err := a.databases.Catalogue.Drop(t.Context(), 9, false); !errors.Is(err, errkind.ErrDatabaseState) {
		t.Errorf("drop with a key: got %v", err)
	}
	if err := a.databases.Catalogue.Drop(t.Context(), 9, true); err != nil {
		t.Fatal(err)
	}
	nodetest.Await(t, "empty stores", func() bool { return a.countRecords("")+b.countRecords("") == 0 })
	c.Want("msetnx key 1 other 2", "1")
	a.DialDatabase(t).Want("dbsize", "2")
}

// block sends a blocking command on a new connection, and waits until it has found nothing.
func (r *running) block(t *testing.T, line string) nodetest.DatabaseClient {
	t.Helper()
	c := r.DialDatabase(t)
	before := r.databases.Engine.Stats()[9].Waiters
	c.Send(line)
	r.awaitWaiters(t, before+1)
	r.DialDatabase(t).Want("exists nothing", "0")
	return c
}

func (r *running) awaitWaiters(t *testing.T, want int64) {
	t.Helper()
	nodetest.Await(t, fmt.Sprint(want, " waiters"), func() bool { return r.databases.Engine.Stats()[9].Waiters == want })
}

func (r *running) awaitHolds(t *testing.T, want int) {
	t.Helper()
	nodetest.Await(t, fmt.Sprint(want, " holds"), func() bool {
		info, err := r.databases.Catalogue.Info(t.Context(), 9)
		return err == nil && info.Held == want
	})
}

func TestWaitersOnTheProducersNodeDoNotStarveOthers(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	remote := b.block(t, "brpop queue 0")
	for range 2 {
		local := a.block(t, "brpop queue 0")
		go func() { // ends when the connection closes
			for reply := local.Next(); reply == "[queue job]"; {
				reply = local.Do("brpop", "queue", "0")
			}
		}()
	}
	producer := a.DialDatabase(t)
	nodetest.Await(t, "the remote waiter's turn", func() bool {
		a.awaitWaiters(t, 2)
		producer.Want("lpush queue job", "...")
		return b.databases.Engine.Stats()[9].Waiters == 0
	})
	remote.WantNext("[queue job]")
}

func TestHoldsSurviveEditsButNotDeletionsByPrefix(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens+"write "+nodetest.CacheToken+" prefix=9/part\n")
	n.createDatabase(t, head.Settings{Redeliver: true})
	n.transact(t, func(tx *engine.Tx) {
		for _, key := range []string{"9/jobs", "9/http1", "9/part1"} {
			tx.Hold(key, []byte("invalid, so it is never redelivered"), 0)
		}
	})
	wantHolds := func(want int) {
		t.Helper()
		if info, err := n.databases.Catalogue.Info(t.Context(), 9); err != nil || info.Held != want {
			t.Errorf("got %d holds and error %v, want %d", info.Held, err, want)
		}
	}
	outside := n.DialAs(t, nodetest.AdminToken)
	outside.Want("select 9", "+OK", "lpush jobs x", ":1", "lpush jobs y", ":2")
	wantHolds(3)
	t.Log(n.AskAs(t, nodetest.AdminToken, "DELETE", "/-/keys?prefix=9/http", ""))
	wantHolds(2)
	n.DialDatabaseAs(t, nodetest.CacheToken).WantExec("[OK]", "flushdb")
	wantHolds(1)
	outside.Want("del jobs", ":1")
	wantHolds(0)
}

func TestGroupReadersOnTheProducersNodeDoNotStarveOthers(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	producer := a.DialDatabase(t)
	producer.Want("xgroup create s g $ mkstream", "OK")
	remote := b.block(t, "xreadgroup group g remote block 0 streams s >")
	for i := range 2 {
		line := fmt.Sprintf("xreadgroup group g local%d block 0 streams s >", i)
		local := a.block(t, line)
		go func() { // ends when the connection closes
			for reply := local.Next(); strings.HasPrefix(reply, "[[s "); {
				reply = local.Do(strings.Fields(line)...)
			}
		}()
	}
	nodetest.Await(t, "the remote reader's turn", func() bool {
		a.awaitWaiters(t, 2)
		producer.Want("xadd s * f v", "...")
		return b.databases.Engine.Stats()[9].Waiters == 0
	})
	remote.WantNext("[[s [[...")
}

// awaitPages waits until the node has the pages of a large collection, or no pages.
func (r *running) awaitPages(t *testing.T, exist bool) {
	t.Helper()
	nodetest.Await(t, "the write-back or sweep of the pages", func() bool {
		count := r.countRecords(replication.PagePrefix)
		return exist && count >= 10 || !exist && count == 0
	})
}

func TestKeyspaceEventsNameAPagedCollectionAndNeverItsPages(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.DialDatabase(t)
	c.Want("config set notify-keyspace-events KA", "OK")
	subscriber := b.DialDatabase(t)
	subscriber.Want("psubscribe __key*", "...")
	wantEvent := func(event string) {
		t.Helper()
		if got, want := subscriber.Next(), "[pmessage __key* __keyspace@9__:"+event+"]"; got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	c.Fill("big", 500)
	wantEvent("big hset")
	b.awaitPages(t, true)
	c.Want("hset big 7 "+strings.Repeat("w", 200), "0") // changes neither the length nor the size
	wantEvent("big hset")
	c.Want("expire big 3600", "1")
	wantEvent("big expire")
	c.WantExec("[0 1]", "hset big 7 "+strings.Repeat("x", 200), "expire big 7200")
	wantEvent("big hset")
	wantEvent("big expire")
	c.Want("copy big other", "1")
	wantEvent("other hset")
	wantEvent("other expire")
	c.Want("del big", "1")
	wantEvent("big del")
	c.Want("del other", "1")
	wantEvent("other del")
	b.awaitPages(t, false)
	c.Want("set last 1", "OK")
	wantEvent("last set")
}

func TestWatchesNameAPagedCollectionAndNeverItsPages(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.DialDatabase(t)
	c.Fill("big", 500)
	b.awaitPages(t, true)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	next, stop := iter.Pull2(b.NewClient(t, "").Watch(ctx, client.Watch{Values: true, Marker: client.Beginning}))
	defer stop()
	// A watch may repeat a state, so awaitEvent skips other events of the expected keys.
	awaitEvent := func(kind client.EventType, key, text string) {
		t.Helper()
		for {
			e, err, _ := next()
			switch {
			case err != nil || e.Key != "" && e.Key != "9/big" && e.Key != "9/last":
				t.Fatalf("got %s of %q (%v), want %s of %s", e.Type, e.Key, err, kind, key)
			case e.Type == client.Put && e.Key == "9/big" && e.Value.ContentType != "application/json; redis=hash":
				t.Fatalf("got the type %s, want the JSON of a hash", e.Value.ContentType)
			case e.Type == kind && e.Key == key && (text == "" || strings.Contains(string(e.Value.Data), text)):
				return
			}
		}
	}
	awaitEvent(client.Put, "9/big", `"499":"vvv`)
	c.Want("hset big 7 "+strings.Repeat("w", 200), "0") // changes neither the length nor the size
	awaitEvent(client.Put, "9/big", `"7":"www`)
	c.Want("del big", "1")
	awaitEvent(client.Deleted, "9/big", "")
	b.awaitPages(t, false)
	c.Want("set last 1", "OK")
	awaitEvent(client.Put, "9/last", "1")
}

// A node admits 512 writes at a time, so the final push also shows that waiters hold no admission slot.
func TestThousandIdleWorkersWriteNothing(t *testing.T) {
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{Redeliver: true})
	workers := make([]nodetest.DatabaseClient, 1000)
	for i := range workers {
		workers[i] = b.DialDatabase(t)
	}
	written := func() [2]int64 {
		return [2]int64{a.store.BytesWritten() + b.store.BytesWritten(), int64(a.metrics.SyncCount() + b.metrics.SyncCount())}
	}
	// The first cycles may overlap with the writes that have created the database.
	nodetest.Await(t, "a cycle of timeouts without a write", func() bool {
		before := written()
		for _, w := range workers {
			w.Send("brpop urgent queue 1")
		}
		for _, w := range workers {
			w.WantNext("nil")
		}
		return written() == before
	})
	for _, w := range workers {
		w.Send("brpop urgent queue 0")
	}
	b.awaitWaiters(t, int64(len(workers)))
	b.DialDatabase(t).Want("lpush queue job", "1")
	b.awaitWaiters(t, int64(len(workers)-1))
}

func (r *running) dialReadOnly(t testing.TB) nodetest.DatabaseClient {
	t.Helper()
	c := r.DialDatabase(t)
	c.Want("readonly", "OK")
	return c
}

func TestLocalReadsOfADatabaseNeedNoMajority(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	replica := runReplica(t, a, Config{Name: "r"})
	writer := a.DialDatabase(t)
	writer.Want("set flushed v", "OK")
	writer.Want("flushdb", "OK")
	writer.Want("set small v ex 3600", "OK")
	writer.Want("setrange large 999999 v", "1000000")
	writer.Want("hset hash f v", "1")
	writer.Fill("paged", 100)
	for _, n := range []*running{b, replica} {
		nodetest.Await(t, "all records", func() bool {
			_, err := n.store.Lookup("9/paged")
			return err == nil && n.countRecords("9/") == 4
		})
	}
	a.Stop(t)()
	b.Stop(t)()
	b = run(t, Config{Name: "b", Data: b.cfg.Data}) // with empty caches
	for _, n := range []*running{b, replica} {
		c := n.dialReadOnly(t)
		reads := map[string]string{
			"strlen large": "1000000", "getrange large -1 -1": "v", "hgetall hash": "[f v]", "exists hash": "1",
			"mget hash": "[nil]", "get flushed": "nil", "get hash": "-WRONGTYPE...",
		}
		if n == replica { // the restarted member need not know the time
			reads["get small"] = "v"
		}
		for line, want := range reads {
			c.Want(line, want)
		}
		if got := c.Do("get", "large"); len(got) != 1000000 {
			t.Errorf("got %.100q, want the large value", got)
		}
		c.Send("hlen paged", "hlen hash", "mget small hash")
		for _, want := range []string{"-...", "1", "-..."} {
			c.WantNext(want)
		}
	}
}

// It takes its commands from the registry, so a new read joins it automatically.
func TestLocalReadsReplyLikeTransactions(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Name: "a"})
	n.createDatabase(t, head.Settings{})
	strict, local := n.DialDatabase(t), n.dialReadOnly(t)
	keys := []string{"missing", "paged", "sketch", strings.Repeat("long", 300)}
	strict.Fill("paged", 100)
	strict.Want("pfadd sketch 1", "1")
	strict.Want("set "+keys[3]+" 1", "OK")
	for kind, seed := range seeds {
		key := fmt.Sprint("type", kind)
		keys = append(keys, key)
		for line := range strings.SplitSeq(fmt.Sprintf(seed, key), ";") {
			strict.Do(strings.Fields(line)...)
		}
	}
	if err := n.databases.Engine.WriteBackAll(t.Context(), 9); err != nil {
		t.Fatal(err)
	}
	lines := []string{"exists $A", "mget $A", "pfcount $A", "sunion $A", "sintercard 1 $A", "zunion 1 $A withscores"}
	for _, name := range command.Names() {
		cmd, _ := command.Find([]byte(name))
		if cmd.Flags&command.ReadOnly != 0 && cmd.KeyArgs.First > 0 && !strings.Contains(name, "rand") {
			lines = append(lines, exampleOf(cmd))
		}
	}
	for _, key := range keys {
		for _, line := range lines {
			args := strings.Fields(strings.NewReplacer("$A", key, "$B", key).Replace(line))
			if got, want := local.Do(args...), strict.Do(args...); got != want {
				t.Errorf("%s on %.20s: got %.100s, want %.100s", line, key, got, want)
			}
		}
	}
}

func TestLocalReadsBecomeTransactionsBehindWritesAndWatches(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Name: "a"})
	n.createDatabase(t, head.Settings{})
	c := n.dialReadOnly(t)
	c.Send("get k", "set k 1", "get k", "exists k")
	for _, want := range []string{"nil", "OK", "1", "1"} {
		c.WantNext(want)
	}
	countTransactions := func() uint64 {
		const reads = 50 // maintenance adds a few transactions
		before := n.databases.Engine.Stats()[9].Transactions
		for range reads {
			c.Want("get k", "1")
		}
		return (n.databases.Engine.Stats()[9].Transactions - before) / reads
	}
	c.Want("watch k", "OK")
	if got := countTransactions(); got != 1 {
		t.Errorf("got %d transactions for each read after WATCH, want 1", got)
	}
	c.Want("unwatch", "OK")
	if got := countTransactions(); got != 0 {
		t.Errorf("got %d transactions for each read after UNWATCH, want none", got)
	}
}

// A listing in a transaction needs a commit, and delays the other clients for as long as it skips dead keys.
func TestRandomKeyRunsOutsideTransactions(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.DialDatabase(t)
	c.Want("mset a 1 b 2", "OK")
	const calls = 100
	before := a.databases.Engine.Stats()[9].Commits
	seen := make(map[string]bool)
	for range calls {
		seen[c.Do("randomkey")] = true
	}
	if len(seen) != 2 || !seen["a"] || !seen["b"] {
		t.Errorf("got %v, want a and b", seen)
	}
	if commits := a.databases.Engine.Stats()[9].Commits - before; commits >= calls {
		t.Errorf("%d calls have caused %d commits", calls, commits)
	}
}

// A listing misses a renamed key only in a rare race, so this test counts the transactions that prevent it.
func TestRandomKeyConfirmsAnEmptyDatabaseInATransaction(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.DialDatabase(t)
	const calls = 100
	countTransactions := func(command, reply string) uint64 {
		before := a.databases.Engine.Stats()[9].Transactions
		for range calls {
			c.Want(command, reply)
		}
		return a.databases.Engine.Stats()[9].Transactions - before
	}
	listings := countTransactions("keys *", "[]")
	if got := countTransactions("randomkey", "nil"); got < listings+calls/2 {
		t.Errorf("%d calls have run %d transactions, want one more each than the %d of listings", calls, got, listings)
	}
}
