package node

import (
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// A node admits 512 writes at a time, so the final push also shows that waiters hold no admission slot.
func TestAThousandIdleWorkersWriteNothing(t *testing.T) {
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{Redeliver: true})
	workers := make([]nodetest.DatabaseClient, 1000)
	for i := range workers {
		workers[i] = b.DialDatabase(t)
	}
	written := func() [2]int64 {
		return [2]int64{a.store.BytesWritten() + b.store.BytesWritten(), int64(a.syncs.Load() + b.syncs.Load())}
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
