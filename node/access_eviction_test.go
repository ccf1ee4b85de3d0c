package node

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestCacheEvictsAtItsSizeLimit(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.EvictingTokens)
	n.createDatabase(t, head.Settings{})
	n.put(t, "1/session", "kept")
	c := n.DialDatabaseAs(t, nodetest.EvictingToken)
	c.Want("set lock:a kept ex 3600", "OK")
	c.Want("set permanent old", "OK")
	if failure := c.SetMany("page", 1000, "ex 7200"); failure != "" {
		t.Fatal(failure)
	}
	if got := n.AskAs(t, nodetest.EvictingToken, "PUT", "/9/http", "kept"); !strings.HasPrefix(got, "201") {
		t.Errorf("PUT: got %s", got)
	}
	nodetest.Await(t, "the eviction of all excess", func() bool {
		_, evicted := n.evictor.Stats("9/")
		usage := n.store.Usage("9/")
		return usage.Bytes <= 1<<20 && uint64(usage.Keys)+evicted == 1003
	})
	c.Want("mget lock:a permanent http page0 page999", "[kept nil kept nil v]")
	if usage := n.store.Usage("9/"); usage.Keys < 128 || n.store.Usage("1/").Keys != 1 {
		t.Errorf("the cache has %d keys, and another application %d", usage.Keys, n.store.Usage("1/").Keys)
	}

	c.Want("config get maxmemory*", "[maxmemory 1048576 maxmemory-policy allkeys-lru]")
	for text, fields := range map[string]string{
		nodetest.EvictingToken: "maxmemory:1048576 maxmemory_policy:allkeys-lru evicted_keys:7 expired_keys:0",
		nodetest.ShopToken:     "maxmemory:0 maxmemory_policy:noeviction evicted_keys:0",
		nodetest.AdminToken:    "maxmemory:0 maxmemory_policy:noeviction evicted_keys:7",
	} {
		info := n.DialAs(t, text).Do("INFO")
		for field := range strings.FieldsSeq(fields) {
			if !strings.Contains(info, field) {
				t.Errorf("INFO with %s lacks %s", text, field)
			}
		}
	}
	for text, want := range map[string]bool{nodetest.MonitorToken: true, nodetest.EvictingToken: true, nodetest.ShopToken: false} {
		metrics := n.AskAs(t, text, "GET", "/-/metrics", "")
		if got := strings.Contains(metrics, `snakes_token_evicted_keys_total{token="pages"} 7`); got != want {
			t.Errorf("the metrics for %s count the evictions: %t", text, got)
		}
	}
	if reached := n.MembersAs(t, nodetest.AdminToken).QuotasReached; reached != nil {
		t.Errorf("the status reports %+v", reached)
	}
}

func TestEvictionWithoutAScopeIsReported(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens+"write "+nodetest.EvictingToken+" name=unused max-size=64KiB evict=true\n")
	for i := range 20 {
		n.put(t, fmt.Sprint("order", i), "v")
	}
	nodetest.Await(t, "the event", func() bool {
		events := n.AskAs(t, nodetest.AdminToken, "GET", "/-/events?follow=0", "")
		return strings.Count(events, "started to evict keys") == 1 && strings.Contains(events, "unused")
	})
	for _, usage := range n.MembersAs(t, nodetest.AdminToken).Tokens {
		if usage.EvictsEverywhere != (usage.Name == "unused") {
			t.Errorf("the status has %+v", usage)
		}
	}
}

func TestEvictionKeepsANewerWrite(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.EvictingTokens)
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabaseAs(t, nodetest.EvictingToken)
	c.Want("mset rewritten 1 incremented 1 renewed 1 unchanged 1", "OK")
	var chosen []replication.Entry
	nodetest.Await(t, "the records", func() bool {
		chosen, _ = n.store.Sample("9/", nil, 10)
		return len(chosen) == 4
	})
	c.Want("set rewritten 2", "OK")
	c.Want("incr incremented", "2")
	c.Want("expire renewed 3600", "1")
	if deleted, err := n.databases.Engine.DeleteVersions(t.Context(), chosen); deleted != 1 || err != nil {
		t.Errorf("deleted %d keys with the error %v, want 1", deleted, err)
	}
	c.Want("mget rewritten incremented renewed unchanged", "[2 2 1 nil]")
}

func TestEvictingALargeCollectionSparesTheOtherKeys(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.EvictingTokens)
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabaseAs(t, nodetest.EvictingToken)
	c.Fill("large", 2500)
	nodetest.Await(t, "the pages", func() bool { return n.store.Usage("9/").Bytes > 500_000 })
	if failure := c.SetMany("page", 200, ""); failure != "" {
		t.Fatal(failure)
	}
	nodetest.Await(t, "the sweep of the pages", func() bool { return n.countRecords(replication.PagePrefix) == 0 })
	c.Want("exists large", "0")
	c.Want("dbsize", "200")
}

func TestCacheEvictsWithClientsOnSeveralNodesAndAMemberDown(t *testing.T) {
	t.Parallel()
	cfg := Config{TokenFile: nodetest.SavedFile(t, nodetest.EvictingTokens), SecretFile: nodetest.SavedFile(t, nodetest.OldSecret), Bind: loopback, AnyKeys: true}
	var nodes []*sharedNode
	for _, cfg.Name = range []string{"a", "b", "c"} {
		nodes = append(nodes, &sharedNode{running: run(t, cfg)})
		cfg.Join = []string{nodes[0].Address()}
	}
	for _, n := range nodes {
		nodetest.Await(t, "three synced members", func() bool {
			view := n.members.View()
			return view.Synced && len(view.Rosters) == 1 && len(view.Rosters[0]) == 3
		})
	}
	nodes[0].createDatabase(t, head.Settings{})
	nodes[2].Stop(t)()
	var clients sync.WaitGroup
	for _, n := range nodes[:2] {
		c := n.DialDatabaseAs(t, nodetest.EvictingToken)
		clients.Go(func() {
			// A slow machine may cause other errors, after which the keys are written again.
			for failure := "-"; failure != "" && !t.Failed(); {
				if failure = c.SetMany(n.Name(), 400, ""); strings.HasPrefix(failure, "-OOM") || strings.Contains(failure, "i/o") {
					t.Error(failure)
				}
			}
		})
	}
	clients.Wait()
	for _, n := range nodes[:2] {
		nodetest.Await(t, "the size limit", func() bool { return n.store.Usage("9/").Bytes <= 1<<20 })
		if n.store.Usage("9/").Keys == 0 {
			t.Errorf("%s has emptied the cache", n.Name())
		}
	}
}

// No tombstone is purged during the test, so eviction frees no memory.
func TestCacheThatOutrunsItsTombstonesIsRejectedButNotEmptied(t *testing.T) {
	t.Parallel()
	n := runSmall(t, smallIndex)
	n.reload(t, strings.Replace(nodetest.EvictingTokens, "max-size=1MiB ", "", 1))
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabaseAs(t, nodetest.EvictingToken)
	failure, written := "", 0
	nodetest.Await(t, "a rejection", func() bool {
		written++
		failure = c.SetMany(fmt.Sprintf("%0200d", written), 5, "")
		return failure != ""
	})
	if !strings.HasPrefix(failure, "-OOM New keys of the application with the token pages are rejected") {
		t.Fatal(failure)
	}
	// The first keys are evicted even without further writes.
	nodetest.Await(t, "the target for live keys", func() bool {
		return n.store.Footprint("9/").ValueBytes <= n.index.CacheTarget()*21/20
	})
	nodetest.Await(t, "early purging", func() bool { return n.index.PurgeEarly(0) })
	if live := n.store.Footprint("9/").ValueBytes; live < smallIndex/5 {
		t.Errorf("the live keys take only %d bytes", live)
	}
	if got := n.DialAs(t, nodetest.ShopToken).Do("SET", "session", "1"); !strings.Contains(got, "OK") {
		t.Errorf("another application got %s", got)
	}
	if view := n.MembersAs(t, nodetest.AdminToken); len(view.Throttled) != 1 || !view.Throttled[0].Evicts {
		t.Errorf("the status has %+v, want the cache", view.Throttled)
	}
}

func TestCacheOfPlainKeysEvictsAtItsSizeLimit(t *testing.T) {
	t.Parallel()
	n := runShared(t, "write "+nodetest.EvictingToken+" prefix=cache/ max-size=64KiB evict=true")
	n.put(t, "session", "kept")
	for i := range 40 {
		nodetest.Await(t, "space for a key", func() bool {
			return strings.HasPrefix(n.AskAs(t, nodetest.EvictingToken, "PUT", fmt.Sprint("/cache/", i), "v"), "201")
		})
	}
	nodetest.Await(t, "a cache within its limit", func() bool { return n.store.Usage("cache/").Bytes <= 64<<10 })
	if n.countRecords("cache/39") != 1 || n.countRecords("cache/0") != 0 || n.countRecords("session") != 1 {
		t.Error("want the oldest key evicted, but neither the newest one nor a key outside the cache")
	}
}

// runSmall runs a shared node whose index has the given limit.
func runSmall(t *testing.T, limit int64) *sharedNode {
	t.Helper()
	file := nodetest.SavedFile(t, nodetest.SharedTokens)
	n := newNode(Config{
		Data: t.TempDir(), TokenFile: file, SecretFile: nodetest.SavedFile(t, nodetest.OldSecret), Bind: loopback, AnyKeys: true,
	})
	n.budget.Index = limit
	if err := n.open(t.Context()); err != nil {
		t.Fatal(err)
	}
	return &sharedNode{started(t, n), file}
}

const (
	smallIndex = 100_000
	// floodedIndex is an index limit that the tombstones of floodRecords just exceed.
	floodedIndex = 85_000
)

// floodRecords returns tombstones in the scope of ShopToken.
func floodRecords() (records []replication.Record) {
	for i := range 290 {
		records = append(records, replication.Record{Key: fmt.Sprintf("1/%0200d", i), Deleted: true})
	}
	return records
}

// writeAll stores records as if they came from another node, so that the guard rejects none of them.
func (n *sharedNode) writeAll(t *testing.T, records []replication.Record) {
	t.Helper()
	for i := range records {
		records[i].Version = version.Version{Wall: time.Now().UnixNano(), Dot: n.replication.Replica.NextDot()}
		if n.databases.Store.HasHead(dbnumber.Of(records[i].Key)) {
			records[i].Version.Timestamp = version.WriteBackAt(records[i].Version.Wall, version.ByClient)
		}
	}
	for _, result := range n.replication.Replica.Write(records) {
		if result.Err != nil {
			t.Fatal(result.Err)
		}
	}
}

func TestApplicationWithTooManyTombstonesIsRejectedFirst(t *testing.T) {
	t.Parallel()
	for _, cause := range []string{"deleted", "expired"} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			n := runSmall(t, floodedIndex)
			n.put(t, "1/kept", "1")
			records := floodRecords()
			if cause == "expired" {
				nodetest.Await(t, "the cluster time is known", func() bool {
					_, err := n.replication.ExpiryAfter(time.Millisecond)
					return err == nil
				})
				for i := range records {
					records[i].Deleted = false
					records[i].Ends, _ = n.replication.ExpiryAfter(time.Millisecond)
				}
			}
			n.writeAll(t, records)
			nodetest.Await(t, "only the shop is throttled", func() bool {
				return n.store.TombstoneCount() == len(records) && n.index.Throttled() != nil
			})
			n.index.Update(n.membership.Snapshot().Members, n.members.View()) // the last one may precede the expiry

			const blame = "New keys of the application with the token shop are rejected"
			shop := n.DialAs(t, nodetest.ShopToken)
			for _, command := range []string{"SET new 1", "SET new 1 EX 5", "SET new 1 NX", "INCR new", "HSET new a b", "MSET new 1", "RENAME kept new"} {
				if got := shop.Do(strings.Fields(command)...); !strings.Contains(got, "OOM ") || !strings.Contains(got, blame) {
					t.Errorf("%s: got %s", command, got)
				}
			}
			for _, request := range []string{
				"PUT /1/new x", "PUT /1/new?ttl=5s x", "POST /1/new?add=1 ", "DELETE /1/new ", `POST /-/batch [{"put":"1/new","value":"x"}]`,
			} {
				words := strings.SplitN(request, " ", 3)
				if got := n.AskAs(t, nodetest.ShopToken, words[0], words[1], words[2]); !strings.Contains(got, "507") || !strings.Contains(got, blame) {
					t.Errorf("%s: got %s", request, got)
				}
			}
			for _, step := range []struct{ token, method, target, want string }{
				{nodetest.WebToken, "PUT", "/config/web/new", "201"},
				{nodetest.AdminToken, "PUT", "/new", "201"},
				{nodetest.ShopToken, "PUT", "/" + records[0].Key, "201"},
				{nodetest.ShopToken, "GET", "/1/kept", "200 1"},
				{nodetest.ShopToken, "DELETE", "/1/kept", "204"},
				{nodetest.MonitorToken, "GET", "/-/members", `"throttled":[{"tokens":["shop"]`},
				{nodetest.ShopToken, "GET", "/-/members", `"throttled":[{"tokens":["shop"]`},
				{nodetest.MonitorToken, "GET", "/-/ui/live", "token shop"},
			} {
				if got := n.AskAs(t, step.token, step.method, step.target, ""); !strings.Contains(got, step.want) {
					t.Errorf("%s %.30s: got %.500s, want %s", step.method, step.target, got, step.want)
				}
			}
		})
	}
}

func TestNodeThatIsShortOfMemoryPurgesEarly(t *testing.T) {
	t.Parallel()
	n := runSmall(t, floodedIndex)
	n.index.Update(n.membership.Snapshot().Members, n.members.View())
	if n.index.PurgeEarly(0) {
		t.Error("an empty node purges early")
	}
	n.writeAll(t, floodRecords())
	nodetest.Await(t, "the node purges early", func() bool { return n.index.PurgeEarly(0) })
}

// Other applications are named with a canary, so that any page, metric or event that shows them fails.
func TestOnlyUnscopedTokensSeeOtherApplications(t *testing.T) {
	t.Parallel()
	n := runSmall(t, floodedIndex)
	n.reload(t, strings.Replace(nodetest.SharedTokens, "name=shop db=1", "name="+canary+" db=1 max-size=4KiB", 1))
	shop := n.DialAs(t, nodetest.ShopToken)
	for _, command := range []string{"SET a 1", "SET b 1", "XADD s * a b", "FLUSHDB", "SET a 1"} {
		shop.Do(strings.Fields(command)...)
	}
	n.awaitWriteBacks(t)
	n.put(t, "config/web/a", "1")
	n.writeAll(t, floodRecords())
	nodetest.Await(t, "the shop is throttled", func() bool { return n.index.Throttled() != nil })

	for path := range strings.FieldsSeq("/-/metrics /-/members /-/events?follow=0 /-/ui/ /-/ui/live /-/ui/events /-/ui/clients") {
		for _, text := range []string{nodetest.AdminToken, nodetest.WebToken, nodetest.MonitorToken, nodetest.ShopToken, nodetest.WebToken} {
			got := n.AskAs(t, text, "GET", path, "")
			if sees := strings.Contains(got, canary); sees != (text != nodetest.WebToken) || !strings.HasPrefix(got, "200") {
				t.Errorf("%s with %s: got %.3s, shows the shop: %t", path, text, got, sees)
			}
		}
	}
	metrics := n.AskAs(t, nodetest.WebToken, "GET", "/-/metrics", "")
	if strings.Contains(metrics, `db="1"`) || !strings.Contains(metrics, `snakes_token_keys{token="web"} 1`) {
		t.Errorf("want the metrics of the web application, and none of database 1:\n%s", metrics)
	}
	for _, text := range []string{nodetest.AdminToken, nodetest.MonitorToken, nodetest.WebToken} {
		info := n.DialAs(t, text).Do("INFO", "everything")
		if sees := strings.Contains(info, "db1:") || strings.Contains(info, canary); sees != (text != nodetest.WebToken) {
			t.Errorf("INFO with %s shows the shop: %t", text, sees)
		}
	}
}

// wantDrainable checks that a full database rejects growth, and lets a worker process the list "waiting".
func wantDrainable(c nodetest.DatabaseClient, t *testing.T) {
	t.Helper()
	// A new worker can register, until it has used up the allowance of 256 KiB.
	for i := range 4 {
		c.Want(fmt.Sprintf("set worker%d %s", i, strings.Repeat("w", 62<<10)), "OK")
	}
	c.Want("set new x", "-OOM ...")
	c.Want("mset small y new x", "-OOM ...")
	c.Want("get small", "x")
	for i := range 5 {
		const take = "redis.call('lmove', 'waiting', 'active', 'left', 'right') return redis.call('set', KEYS[1], 1)"
		c.Want(fmt.Sprintf("eval %q 1 lock%d", take, i), "OK")
		c.Want("brpop active 1", "[active job...]")
		c.Want(fmt.Sprint("del lock", i), "1")
	}
	c.Want("del small", "1")
	c.Want("flushdb", "OK")
	nodetest.Await(t, "space for a write", func() bool { return c.Do("set", "small", "x") == "OK" })
}

func TestFullQuotaCountsPagesAndAllowsDraining(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens+"write "+nodetest.CacheToken+" name=jobs db=9 max-size=1MiB\n")
	n.createDatabase(t, head.Settings{Redeliver: true})
	c := n.DialDatabaseAs(t, nodetest.CacheToken)
	c.Want("set small x", "OK")
	job := "job" + strings.Repeat("j", 30<<10)
	pushed := 0
	nodetest.Await(t, "a full quota", func() bool {
		if !strings.HasPrefix(c.Do("rpush", "waiting", job), "-OOM The token jobs has reached its limit") {
			pushed += len(job)
		}
		return pushed > 2<<20 || n.store.Usage("9/").Bytes >= 1<<20
	})
	if pushed > 1<<20+len(job) || n.countRecords(replication.PagePrefix) == 0 {
		t.Fatalf("pushed %d bytes, want a paged list of at most 1 MiB", pushed)
	}
	time.Sleep(20 * time.Millisecond) // a quota reuses its last measurement of the store for 10 ms
	if got := n.AskAs(t, nodetest.CacheToken, "PUT", "/9/new", "x"); !strings.HasPrefix(got, "507") {
		t.Errorf("PUT: got %s, want 507", got)
	}
	wantDrainable(c, t)
}

func TestFullQuotaLetsKnownWorkersStartByDefault(t *testing.T) {
	t.Parallel()
	n := runShared(t, nodetest.SharedTokens+"write "+nodetest.CacheToken+" name=jobs db=9 max-size=1MiB\n")
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabaseAs(t, nodetest.CacheToken)
	c.Want("rpush rq:queue:default 1", "1")
	n.DialDatabaseAs(t, nodetest.AdminToken).Want("setrange ballast 1048575 x", "1048576")
	nodetest.Await(t, "a full quota", func() bool { return n.store.Usage("9/").Bytes >= 1<<20 })
	time.Sleep(20 * time.Millisecond) // a quota reuses its last measurement of the store for 10 ms
	c.Want("set new x", "-OOM ...")
	c.Want("sadd _kombu.binding.celery celery", "1")
	c.Want("hset rq:worker:a birth 1", "1")
	c.Want("set new x", "-OOM ...")
	c.Want("hset rq:worker:b birth "+strings.Repeat("w", 60<<10), "1")
	if got := c.Do("set", "rq:worker:c", strings.Repeat("w", 200<<10)); !strings.HasPrefix(got, "-OOM") {
		t.Errorf("beyond the allowance: got %s", got)
	}
	c.Want("blpop rq:queue:default 1", "[rq:queue:default 1]")
	c.Want("zadd rq:wip:default 1 1", "1")
}

func TestFullIndexAllowsDraining(t *testing.T) {
	t.Parallel()
	n := runSmall(t, smallIndex)
	n.createDatabase(t, head.Settings{Redeliver: true})
	c := n.DialDatabaseAs(t, nodetest.AdminToken)
	c.Want("set small x", "OK")
	c.Want("rpush waiting job job job job job job", "6")
	for i := 0; n.store.IndexMemory().Used <= smallIndex; i++ {
		key := fmt.Sprintf("/9/%0200d", i)
		if strings.HasPrefix(n.AskAs(t, nodetest.AdminToken, "PUT", key, "x"), "507") {
			break
		}
	}
	nodetest.Await(t, "a full index", func() bool { return n.index.Admit("9/new", false) != nil })
	wantDrainable(c, t)
}

func TestOneDeleteClearsMoreThanATransactionMayRead(t *testing.T) {
	t.Parallel()
	cfg := Config{Bind: loopback, Data: t.TempDir(), Memory: 256 << 20}
	n := run(t, cfg)
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabase(t)
	_ = c.SetDeadline(time.Now().Add(3 * time.Minute))
	c.Fill("paged", 1000)
	keys := " paged"
	for i := range 40 {
		keys += fmt.Sprint(" page", i)
		c.Want(fmt.Sprintf("setrange page%d 999999 x", i), "1000000")
	}
	n.Stop(t)()

	n = run(t, cfg) // with empty caches
	c = n.DialDatabase(t)
	c.Want("del"+keys, "41")
	c.Want("dbsize", "0")
	nodetest.Await(t, "the removal of the values and pages", func() bool {
		return n.store.Usage("9/").Bytes+n.store.Usage(replication.PagePrefix).Bytes == 0
	})
}
