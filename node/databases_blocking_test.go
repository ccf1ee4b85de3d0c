package node

import (
	"fmt"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/test/support/nodetest"
)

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
