package admin

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/dbtest"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
)

// backupNode is a single node with the database 9.
type backupNode struct {
	*dbtest.Node
	Engine    *engine.Engine
	Catalogue *Catalogue
	Recovery  *Recovery
	t         *testing.T
}

// withBackupNode runs a test once with values from the lane's cache, and once with values from their records.
func withBackupNode(t *testing.T, test func(*testing.T, *backupNode)) {
	t.Run("cached", func(t *testing.T) { withCacheSize(t, 1<<20, test) })
	t.Run("uncached", func(t *testing.T) { withUncachedNode(t, test) })
}

// withUncachedNode is for tests whose transactions must notice a record that was changed or corrupted.
func withUncachedNode(t *testing.T, test func(*testing.T, *backupNode)) { withCacheSize(t, 0, test) }

func withCacheSize(t *testing.T, cacheBytes int64, test func(*testing.T, *backupNode)) {
	synctest.Test(t, func(t *testing.T) {
		n := &backupNode{Node: dbtest.NewNode(t), t: t}
		n.Engine = engine.New(n.Store, engine.Config{
			CacheBytes:       cacheBytes,
			MaxValue:         1 << 20,
			MinOmitted:       8,
			HasSlowSyncs:     func() bool { return false },
			RangeValues:      n.Replica.Store.Range,
			Distance:         func(string) time.Duration { return 0 },
			HasNotifications: func(string) bool { return false },
			Redeliver: func(tx *engine.Tx, key string, elements []byte, _ int64) error {
				tx.Put(key, engine.Value{Exists: true, Bytes: elements})
				return nil
			},
		})
		n.Catalogue, n.Recovery = New(n.Store, n.Engine, Config{State: dbtest.NoState()})
		var running sync.WaitGroup
		running.Go(func() { n.Engine.Run(t.Context(), n.Catalogue) })
		running.Go(func() { n.Catalogue.Run(t.Context()) })
		t.Cleanup(func() {
			running.Wait()
			n.Engine.Close()
		})
		_, err := n.Catalogue.Create(t.Context(), 9, head.Settings{Redeliver: true})
		n.must(err)
		test(t, n)
	})
}

func (n *backupNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *backupNode) set(value string, keys ...string) error {
	return n.Engine.Do(n.t.Context(), 9, func(tx *engine.Tx) error {
		for _, key := range keys {
			tx.Put("9/"+key, engine.Value{Exists: true, Bytes: []byte(value)})
		}
		return nil
	})
}

func (n *backupNode) run(f func(*engine.Tx)) error {
	return n.Engine.Do(n.t.Context(), 9, func(tx *engine.Tx) error {
		f(tx)
		return nil
	})
}

// rest waits on the fake clock until the head has no entries.
func (n *backupNode) rest() { time.Sleep(3 * time.Second) }

// touch writes a key with its current value.
func (n *backupNode) touch(key string) {
	n.t.Helper()
	n.must(n.run(func(tx *engine.Tx) { tx.Put("9/"+key, *tx.Get("9/" + key)) }))
}

func (n *backupNode) wantValue(key, want string) {
	n.t.Helper()
	var got string
	n.must(n.run(func(tx *engine.Tx) { got = string(tx.Get(key).Bytes) }))
	if got != want {
		n.t.Errorf("%s is %q, want %q", key, got, want)
	}
}

// putList stores a list of the given number of pages.
func putList(key string, pages int) func(*engine.Tx) {
	return func(tx *engine.Tx) {
		list := collection.NewPaged(collection.List, tx.Pages(key))
		for range pages {
			list.Put(collection.Member{Name: make([]byte, 3000)})
		}
		tx.Put(key, engine.Value{Exists: true, ContentType: list.ContentType(), Bytes: list.Encode()})
	}
}

// largeHold is the size of popped elements that need a record of their own.
const largeHold = 512 << 10
