package engine

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/database/dbtest"
	"github.com/protocol7/snakes/node/internal/database/head"
)

// backupNode is a single node with the database 9.
type backupNode struct {
	*dbtest.Node
	Engine *Engine
	t      *testing.T
}

// noCatalogue is the Lifecycle of databases that stay ready.
type noCatalogue struct{ Lifecycle }

func (noCatalogue) NoteLocal([]int) {}

func withBackupNode(t *testing.T, test func(*testing.T, *backupNode)) {
	synctest.Test(t, func(t *testing.T) {
		n := &backupNode{Node: dbtest.NewNode(t), t: t}
		n.Engine = New(n.Store, Config{
			CacheBytes:       1 << 20,
			MaxValue:         1 << 20,
			MinOmitted:       8,
			HasSlowSyncs:     func() bool { return false },
			RangeValues:      n.Replica.Store.Range,
			Distance:         func(string) time.Duration { return 0 },
			HasNotifications: func(string) bool { return false },
			Redeliver: func(tx *Tx, key string, elements []byte, _ int64) error {
				tx.Put(key, Value{Exists: true, Bytes: elements})
				return nil
			},
		})
		var running sync.WaitGroup
		running.Go(func() { n.Engine.Run(t.Context(), noCatalogue{}) })
		t.Cleanup(func() {
			running.Wait()
			n.Engine.Close()
		})
		n.must(n.Engine.Administer(t.Context(), 9, func(tx AdminTx) error {
			h := tx.ChangeHead()
			h.Control = head.Control{State: head.Ready, Redeliver: true, Created: 1, Floor: h.Stamp, Swept: h.Stamp}
			return nil
		}))
		synctest.Sleep(TickInterval) // until the maintainer has seen the database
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
	return n.Engine.Do(n.t.Context(), 9, func(tx *Tx) error {
		for _, key := range keys {
			tx.Put("9/"+key, Value{Exists: true, Bytes: []byte(value)})
		}
		return nil
	})
}
