package router

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/dbtest"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
)

// testNode is a single node with the database 9.
type testNode struct {
	*dbtest.Node
	databases Databases
	t         *testing.T
}

func withNode(t *testing.T, cacheBytes int64, test func(*testing.T, *testNode)) {
	synctest.Test(t, func(t *testing.T) {
		n := &testNode{Node: dbtest.NewNode(t), t: t}
		n.databases = New(Config{
			Store: n.Store.Config(),
			Engine: engine.Config{
				CacheBytes:       cacheBytes,
				MaxValue:         1 << 20,
				HasSlowSyncs:     func() bool { return false },
				Distance:         func(string) time.Duration { return 0 },
				HasNotifications: func(string) bool { return false },
			},
			Admin: admin.Config{State: dbtest.NoState()},
		})
		var running sync.WaitGroup
		running.Go(func() { n.databases.Run(t.Context()) })
		t.Cleanup(func() {
			running.Wait()
			n.databases.Engine.Close()
		})
		_, err := n.databases.Catalogue.Create(t.Context(), 9, head.Settings{})
		n.must(err)
		test(t, n)
	})
}

func (n *testNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *testNode) run(f func(*engine.Tx)) error {
	return n.databases.Engine.Do(n.t.Context(), 9, func(tx *engine.Tx) error {
		f(tx)
		return nil
	})
}

// rest waits on the fake clock until the head has no entries.
func (n *testNode) rest() { time.Sleep(3 * time.Second) }
