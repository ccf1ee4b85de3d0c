package indexguard

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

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
	text := "admin token-of-the-administrator\nread token-of-the-web-server prefix=a/read/\n"
	for i, prefix := range prefixes {
		text += fmt.Sprintf("write token-of-application-%d name=app%d prefix=%s\n", i, i, prefix)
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
