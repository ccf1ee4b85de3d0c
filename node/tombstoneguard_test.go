package node

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"pgregory.net/rapid"

	"github.com/protocol7/snakes/disk/index"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// fakeTombstones is an index in which every entry takes one byte. It has a record for each key that
// ends with "known", and a reusable cell for each key that ends with "fits".
type fakeTombstones struct {
	live, reusable int64
	byFolder       map[string]int64
}

func (f *fakeTombstones) IndexMemory() index.Memory {
	_, bytes := f.TombstoneMemory("")
	return index.Memory{Used: f.live + bytes, Reusable: f.reusable}
}

func (*fakeTombstones) IndexGrowth(key string) (isNew, allocates bool) {
	isNew = !strings.HasSuffix(key, "known")
	return isNew, isNew && !strings.HasSuffix(key, "fits")
}

func (f *fakeTombstones) TombstoneMemory(prefix string) (count, bytes int64) {
	for folder, n := range f.byFolder {
		if strings.HasPrefix(folder, prefix) {
			count += n
		}
	}
	return count, count
}

// newTombstoneGuard returns a guard for a node with one write token for each prefix.
func newTombstoneGuard(t rapid.TB, limit int64, store *fakeTombstones, prefixes ...string) *tombstoneGuard {
	text := "admin " + adminToken + "\nread " + webToken + " prefix=a/read/\n"
	for i, prefix := range prefixes {
		text += fmt.Sprintf("write %s-%d name=app%d prefix=%s\n", shopToken, i, i, prefix)
	}
	set, err := token.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	g := &tombstoneGuard{limit: limit, store: store, tokens: new(atomic.Pointer[token.Set]), logger: hclog.NewNullLogger()}
	g.tokens.Store(set)
	g.update()
	return g
}

func TestWhichKeysTheTombstoneGuardRejects(t *testing.T) {
	type folders = map[string]int64
	keys := []string{"a/known", "a/fits", "a/new", "a/in/new", "b/new", "new", replication.InternalPrefix + "new"}
	for _, row := range []struct {
		name     string
		store    fakeTombstones
		isShort  bool
		rejected string
	}{
		{"half full", fakeTombstones{byFolder: folders{"a/": 500}}, false, ""},
		{"at its share", fakeTombstones{byFolder: folders{"a/": 800}}, true, ""},
		{"above its share", fakeTombstones{byFolder: folders{"a/": 801, "b/": 50}}, true, "a/fits a/new"},
		{"live keys shrink the share", fakeTombstones{live: 500, byFolder: folders{"a/": 401}}, true, "a/fits a/new"},
		{"an inner scope", fakeTombstones{byFolder: folders{"a/in/": 900}}, true, "a/in/new"},
		{"the scope of a reader", fakeTombstones{byFolder: folders{"a/read/": 900}}, true, "a/fits a/new"},
		{"outside all scopes", fakeTombstones{byFolder: folders{"c/": 900}}, true, "new"},
		{"two scopes", fakeTombstones{byFolder: folders{"a/": 450, "b/": 450}}, true, "a/fits a/new b/new"},
		{"the protected rest", fakeTombstones{byFolder: folders{"a/": 800, "b/": 140, "c/": 10}}, true, "a/fits a/new b/new"},
		{"full of live keys", fakeTombstones{live: 995, byFolder: folders{"a/": 5}}, true, ""},
		{"fragmented", fakeTombstones{reusable: 800, byFolder: folders{"a/": 400}}, true, "a/new"},
	} {
		g := newTombstoneGuard(t, 1000, &row.store, "a/", "a/in/", "b/")
		var rejected []string
		for _, key := range keys {
			if g.admit(key) != nil {
				rejected = append(rejected, key)
			}
		}
		if got := strings.Join(rejected, " "); got != row.rejected || g.isShort.Load() != row.isShort {
			t.Errorf("%s: rejected %q with isShort %t, want %q", row.name, got, g.isShort.Load(), row.rejected)
		}
		clear(row.store.byFolder)
		g.update()
		if g.admit("a/new") != nil || g.status() != nil {
			t.Errorf("%s: still rejects after the purge", row.name)
		}
	}
	g := newTombstoneGuard(t, 1000, &fakeTombstones{byFolder: folders{"a/": 990}})
	if err := g.admit("a/new"); err != nil || !g.isShort.Load() {
		t.Errorf("without scopes there is nobody to protect, but got %v", err)
	}
}

// The guard must also hold if the floods are so fast that no periodic update happens once memory is
// short.
func TestFloodsOfTombstonesNeverFillTheIndex(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const limit = 200_000
		floods := []string{"a/", "a/in/", "b/", "c/"}[:rapid.IntRange(1, 4).Draw(t, "floods")]
		store := &fakeTombstones{live: rapid.Int64Range(0, limit/2).Draw(t, "live"), byFolder: map[string]int64{}}
		store.byFolder["a/"] = (limit-store.live)/2 + 1
		g := newTombstoneGuard(t, limit, store, "a/", "a/in/", "b/", "quiet/")
		burst := rapid.IntRange(1, limit).Draw(t, "burst")
		for isGrowing := true; isGrowing; {
			isGrowing = false
			for _, folder := range floods {
				for i := 0; i < burst && g.admit(folder+"new") == nil; i++ {
					store.byFolder[folder]++
					isGrowing = true
				}
			}
			if used := store.IndexMemory().Used; used >= limit {
				t.Fatalf("the index is full: %d bytes", used)
			}
		}
		if err := g.admit("quiet/new"); err != nil {
			t.Fatal(err)
		}
	})
}

// runSmall runs a shared node whose index has the given limit.
func runSmall(t *testing.T, limit int64) *sharedNode {
	t.Helper()
	file := savedFile(t, sharedTokens)
	n, err := Open(Config{
		Data: t.TempDir(), TokenFile: file, SecretFile: savedFile(t, oldSecret), Bind: loopback, AnyKeys: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	n.index.limit = limit
	n.tombstones.limit = limit
	return &sharedNode{started(t, n), file}
}

// awaitThat polls until condition holds.
func awaitThat(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !condition(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// smallIndex is an index limit that the tombstones of floodRecords fill to about 85%.
const smallIndex = 100_000

// floodRecords returns tombstones in the scope of shopToken.
func floodRecords() (records []replication.Record) {
	for i := range 290 {
		records = append(records, replication.Record{Key: fmt.Sprintf("1/%0200d", i), Deleted: true})
	}
	return records
}

func (n *sharedNode) writeAll(t *testing.T, records []replication.Record) {
	t.Helper()
	for _, result := range n.replication.WriteAll(t.Context(), records, replication.LevelDefault) {
		if result.Err != nil {
			t.Fatal(result.Err)
		}
	}
}

func TestAnApplicationWithTooManyTombstonesIsRejectedFirst(t *testing.T) {
	t.Parallel()
	for _, cause := range []string{"deleted", "expired"} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			n := runSmall(t, smallIndex)
			n.put(t, "1/kept", "1")
			records := floodRecords()
			if cause == "expired" {
				awaitThat(t, "the cluster time is known", func() bool {
					_, err := n.replication.ExpiryAfter(time.Millisecond)
					return err == nil
				})
				for i := range records {
					records[i].Deleted = false
					records[i].Ends, _ = n.replication.ExpiryAfter(time.Millisecond)
				}
			}
			n.writeAll(t, records)
			awaitThat(t, "only the shop is throttled", func() bool {
				return n.store.TombstoneCount() == len(records) && n.tombstones.status() != nil && !n.index.status().Rejecting
			})

			const blame = "New keys of the application with the token shop are rejected"
			shop := n.dialAs(t, shopToken)
			for _, command := range []string{"SET new 1", "SET new 1 EX 5", "SET new 1 NX", "INCR new", "HSET new a b", "MSET new 1", "RENAME kept new"} {
				if got := shop.do(strings.Fields(command)...); !strings.Contains(got, "OOM "+blame) {
					t.Errorf("%s: got %s", command, got)
				}
			}
			for _, request := range []string{
				"PUT /1/new x", "PUT /1/new?ttl=5s x", "POST /1/new?add=1 ", "DELETE /1/new ", `POST /-/batch [{"put":"1/new","value":"x"}]`,
			} {
				words := strings.SplitN(request, " ", 3)
				if got := n.askAs(t, shopToken, words[0], words[1], words[2]); !strings.Contains(got, "507") || !strings.Contains(got, blame) {
					t.Errorf("%s: got %s", request, got)
				}
			}
			for _, step := range []struct{ token, method, target, want string }{
				{webToken, "PUT", "/config/web/new", "201"},
				{adminToken, "PUT", "/new", "201"},
				{shopToken, "PUT", "/" + records[0].Key, "201"},
				{shopToken, "GET", "/1/kept", "200 1"},
				{shopToken, "DELETE", "/1/kept", "204"},
				{monitorToken, "GET", "/-/members", `"throttled":[{"tokens":["shop"]`},
				{shopToken, "GET", "/-/members", `"throttled":[{"tokens":["shop"]`},
				{monitorToken, "GET", "/-/ui/live", "token shop"},
			} {
				if got := n.askAs(t, step.token, step.method, step.target, ""); !strings.Contains(got, step.want) {
					t.Errorf("%s %.30s: got %.500s, want %s", step.method, step.target, got, step.want)
				}
			}
		})
	}
}

func TestANodeThatIsShortOfMemoryPurgesEarly(t *testing.T) {
	t.Parallel()
	n := runSmall(t, smallIndex)
	awaitThat(t, "the node is healthy", func() bool { return n.health.hasLasted(0) })
	if n.purgeEarly(0) {
		t.Error("an empty node purges early")
	}
	n.writeAll(t, floodRecords())
	awaitThat(t, "the node purges early", func() bool { return n.purgeEarly(0) })
}

// Other applications are named with a canary, so that any page, metric or event that shows them fails.
func TestOnlyUnscopedTokensSeeOtherApplications(t *testing.T) {
	t.Parallel()
	n := runSmall(t, smallIndex)
	n.reload(t, strings.Replace(sharedTokens, "name=shop db=1", "name="+canary+" db=1 max-size=4KiB", 1))
	shop := n.dialAs(t, shopToken)
	for _, command := range []string{"SET a 1", "SET b 1", "XADD s * a b", "FLUSHDB", "SET a 1"} {
		shop.do(strings.Fields(command)...)
	}
	n.put(t, "config/web/a", "1")
	n.writeAll(t, floodRecords())
	awaitThat(t, "the shop is throttled", func() bool { return n.tombstones.status() != nil })

	for _, path := range strings.Fields("/-/metrics /-/members /-/events?follow=0 /-/ui/ /-/ui/live /-/ui/events /-/ui/clients") {
		for _, text := range []string{adminToken, webToken, monitorToken, shopToken, webToken} {
			got := n.askAs(t, text, "GET", path, "")
			if sees := strings.Contains(got, canary); sees != (text != webToken) || !strings.HasPrefix(got, "200") {
				t.Errorf("%s with %s: got %.3s, shows the shop: %t", path, text, got, sees)
			}
		}
	}
	metrics := n.askAs(t, webToken, "GET", "/-/metrics", "")
	if strings.Contains(metrics, `db="1"`) || !strings.Contains(metrics, `snakes_token_keys{token="web"} 1`) {
		t.Errorf("want the metrics of the web application, and none of database 1:\n%s", metrics)
	}
	for _, text := range []string{adminToken, monitorToken, webToken} {
		info := n.dialAs(t, text).do("INFO", "everything")
		if sees := strings.Contains(info, "db1:") || strings.Contains(info, canary); sees != (text != webToken) {
			t.Errorf("INFO with %s shows the shop: %t", text, sees)
		}
	}
}
