package node

import (
	"context"
	"slices"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestScriptsAboveTheLimitsAreReported(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Bind: loopback})
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabase(t)
	const script = `eval "local n = 0 for i = 1, 200 do n = n + #string.rep('r', 500000 + i) end" 0`
	c.Want(script, nodetest.Unserved+"the script exceeded its memory limit...")
	c.WantExec(nodetest.Unserved+"the script exceeded its memory limit...", script)
	for _, name := range []string{"eval", "exec"} {
		isReported := func(r client.RedisRejection) bool {
			return r.Command == name && r.Feature == resp.LargeTransactions.String()
		}
		if got := n.rejections.Recent(); !slices.ContainsFunc(got, isReported) {
			t.Errorf("got the rejections %+v, want one for %s", got, name)
		}
	}
}

func TestTheBusiestKeysIncludeThoseOfScriptsAndBlockingPops(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Bind: loopback})
	n.quotas.HotKeys.SamplesAll = true
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabase(t)
	c.Fill("paged", 1000) // its pages are not client keys
	c.Want(`eval "redis.call('get', 'paused') return redis.call('rpush', 'queue', 'a', 'b')" 0`, "2")
	c.Want("brpop queue 1", "[queue b]")
	const once = 256 // the weight of a sample
	want := []client.HotKey{{Key: "9/queue", Writes: 2 * once}, {Key: "9/paged", Writes: once}, {Key: "9/paused", Reads: once}}
	if got := n.quotas.Policy(token.Grant{Role: token.Admin}).HotKeys(10); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// countSlots returns how many small requests a limiter admits without waiting.
func countSlots(l *backpressure.Limiter) (slots int64) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	for l.Acquire(ctx, l.Cost(0)) == nil {
		slots++
	}
	l.Release(slots * l.Cost(0))
	return slots
}

func TestTransactionsRaiseTheWriteLimit(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Bind: loopback})
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabase(t)
	initial := countSlots(n.limits.Writes) // its last request has to wait, which lets the limit grow
	nodetest.Await(t, "a higher limit", func() bool {
		c.Want("set k v", "OK")
		return countSlots(n.limits.Writes) > initial
	})
}
