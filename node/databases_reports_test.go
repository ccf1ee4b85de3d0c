package node

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/token"
)

func TestEveryFormOfListPopLetsTheWorkerRecordItsJob(t *testing.T) {
	t.Parallel()
	pops := []string{
		"lpop $A", "rpop $A", "blpop $A 1", "brpop $A 1", "lmpop 1 $A right", "blmpop 1 1 $A right",
		"lmove $A $B right left", "blmove $A $B right left 1", "rpoplpush $A $B", "brpoplpush $A $B 1",
	}
	tokens := "admin " + adminToken + "\n"
	for i := range pops {
		tokens += fmt.Sprintf("write token-of-the-worker-number-%d prefix=9/%[1]d: max-size=64KiB\n", i)
	}
	n := runShared(t, tokens)
	n.createDatabase(t, head.Settings{})
	admin := n.dialDatabaseAs(t, adminToken)
	for i, pop := range pops {
		admin.want(fmt.Sprintf("rpush %d:jobs job %s job", i, strings.Repeat("j", 62<<10)), "3")
		worker := n.dialDatabaseAs(t, fmt.Sprint("token-of-the-worker-number-", i))
		record := fmt.Sprintf("hset %d:started job 1", i)
		worker.want(record, "-OOM ...")
		runExample(worker.redisClient, pop, "$A", fmt.Sprint(i, ":jobs"), "$B", fmt.Sprint(i, ":busy"))
		if got := worker.do(strings.Fields(record)...); got != "1" {
			t.Errorf("after %s: got %s, want 1", pop, got)
		}
	}
}

func TestScriptsAboveTheLimitsAreReported(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Bind: loopback})
	n.createDatabase(t, head.Settings{})
	c := n.dialDatabase(t)
	const script = `eval "local n = 0 for i = 1, 200 do n = n + #string.rep('r', 500000 + i) end" 0`
	c.want(script, unserved+"the script exceeded its memory limit...")
	c.wantExec(unserved+"the script exceeded its memory limit...", script)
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
	c := n.dialDatabase(t)
	c.fill("paged", 1000) // its pages are not client keys
	c.want(`eval "redis.call('get', 'paused') return redis.call('rpush', 'queue', 'a', 'b')" 0`, "2")
	c.want("brpop queue 1", "[queue b]")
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
	c := n.dialDatabase(t)
	initial := countSlots(n.limits.Writes) // its last request has to wait, which lets the limit grow
	awaitTrue(t, "a higher limit", func() bool {
		c.want("set k v", "OK")
		return countSlots(n.limits.Writes) > initial
	})
}

func TestTheSlowLogHasTheCommandsOfATransaction(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Bind: loopback})
	n.createDatabase(t, head.Settings{})
	c := n.dialDatabase(t)
	c.want("config set slowlog-log-slower-than 1", "OK")
	c.wantExec("[1]", "incr counted")
	if got := c.do("slowlog", "get"); !strings.Contains(got, "[incr counted]") {
		t.Errorf("got %s, want an entry for INCR", got)
	}
}

func TestAPipelineKeepsItsOrderAcrossDatabases(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Bind: loopback})
	n.createDatabase(t, head.Settings{})
	c := n.dialDatabase(t)
	c.send("set k first", "select 0", "get k", "set k second", "select 9", "get k", "flushall", "select 0", "get k")
	for _, want := range []string{"OK", "OK", "nil", "OK", "OK", "first", "OK", "OK", "nil"} {
		c.wantNext(want)
	}
}
