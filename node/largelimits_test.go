package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

const (
	smallNode  = 500_000_000
	mediumNode = 900_000_000
	largeNode  = 1_800_000_000
)

func TestDatabasesAcceptLargeValuesByDefault(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{Memory: mediumNode, AnyKeys: true})
	a.createDatabase(t, head.Settings{})
	c := a.dialDatabase(t)
	value := strings.Repeat("v", DefaultMaxValue+1)
	for _, command := range [][]string{
		{"set", "string", value},
		{"hset", "job", "data", value},
		{"hset", "job", "result", value},
		{"rpush", "list", value},
		{"zadd", "delayed", "1", value},
		{"eval", "redis.call('hset', 'job', 'result', ARGV[1]) redis.call('xadd', 'events', '*', 'result', ARGV[1])", "0", value},
		{"publish", "results", value},
	} {
		if got := c.doRetrying(command...); strings.HasPrefix(got, "-") {
			t.Errorf("%s: got %.300s", command[0], got)
		}
	}
	c.want("config get proto-max-bulk-len", fmt.Sprintf("[proto-max-bulk-len %d]", engine.LargeValue))
	c.want(fmt.Sprintf("setrange string %d v", engine.LargeValue), "-TOOLARGE ...")
	if got := a.ask(t, "PUT", "/9/http", value); !strings.HasPrefix(got, "20") {
		t.Errorf("got %.300s for a PUT", got)
	}
	other := b.dialDatabase(t)
	for _, read := range []string{"get string", "get http", "hget job data", "lpop list"} {
		if got := other.doRetrying(strings.Fields(read)...); got != value {
			t.Errorf("%s: got %d bytes: %.100s", read, len(got), got)
		}
	}

	c.want("select 8", "OK")
	c.want("config get proto-max-bulk-len", fmt.Sprintf("[proto-max-bulk-len %d]", engine.LargeValue))
	c.want("config get atomic-max-bulk-len", fmt.Sprintf("[atomic-max-bulk-len %d]", engine.LargeValue))
	if got := c.doRetrying("set", "string", value); got != "OK" {
		t.Errorf("got %.300s at the first use of a database", got)
	}
	if got := a.ask(t, "PUT", "/7/http", value); !strings.HasPrefix(got, "413") {
		t.Errorf("got %.300s for a PUT of a plain key", got)
	}
}

func TestASmallNodeOrTheFlagKeepsTheLimitOnValues(t *testing.T) {
	t.Parallel()
	for _, cfg := range []Config{{Memory: smallNode}, {Memory: largeNode, MaxValue: DefaultMaxValue}} {
		n := run(t, cfg)
		n.createDatabase(t, head.Settings{})
		if got := n.dialDatabase(t).doRetrying("set", "k", strings.Repeat("v", DefaultMaxValue+1)); !strings.HasPrefix(got, "-TOOLARGE") {
			t.Errorf("got %.300s with %d bytes of memory", got, cfg.Memory)
		}
	}
}

// readMuch allocates 100 MB for the replies of its commands, which exceeds the usual limit of a script.
const readMuch = `eval "for i = 1, 100 do redis.call('get', KEYS[1]) end return redis.call('incr', KEYS[2])" 2 value runs`

func TestAScriptAboveTheUsualLimitsRunsOnceAndInOrder(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Memory: largeNode})
	n.createDatabase(t, head.Settings{})
	c := n.dialDatabase(t)
	c.retry("setrange value 999999 v", "1000000")
	// A busy node may reject the script and run its neighbours, so each attempt starts from zero.
	got := c.untilServed(func() string {
		c.retry("set runs 0", "OK")
		c.send("incr runs", readMuch, "incr runs")
		replies := fmt.Sprintln(c.next(), c.next(), c.next())
		if strings.Contains(replies, "-TRYAGAIN") || strings.Contains(replies, "this command had no effect") {
			return "-TRYAGAIN " + replies
		}
		return replies
	})
	got += c.untilServed(func() string {
		c.want("multi", "OK")
		c.want("incr runs", "QUEUED")
		c.want(readMuch, "QUEUED")
		return c.do("exec")
	})
	if want := "1 2 3\n[4 5]"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestATransactionAboveTheLimitsSaysWhatHelps(t *testing.T) {
	t.Parallel()
	for memory, want := range map[int64][]string{
		mediumNode: {"memory limit of 50331648 bytes", "Give more to a."},
		largeNode:  {"memory limit of 402653184 bytes"},
	} {
		n := run(t, Config{Name: "a", Memory: memory})
		n.createDatabase(t, head.Settings{})
		c := n.dialDatabase(t)
		c.retry("setrange value 999999 v", "1000000")
		hash := c.doRetrying("script", "load", "redis.call('incr', 'runs') while true do redis.call('get', 'value') end")
		reply := c.doRetrying("evalsha", hash, "0")
		reported := n.rejections.Recent()
		if len(reported) != 1 || reported[0].Feature != resp.LargeTransactions.String() {
			t.Fatalf("got the rejections %+v", reported)
		}
		for _, part := range append(want, "script "+hash, "database 9", "queues.md") {
			if !strings.Contains(reply, part) || !strings.Contains(reported[0].Detail, part) {
				t.Errorf("got the reply %q and the report %q, want %q in both", reply, reported[0].Detail, part)
			}
		}
		if strings.Contains(strings.ToLower(reply), "retry") {
			t.Errorf("the reply advises a retry: %s", reply)
		}
		c.retry("get runs", "nil")
	}
}

func TestAnEndlessLoopGetsNoHigherLimits(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Memory: largeNode})
	n.createDatabase(t, head.Settings{})
	got := n.dialDatabase(t).doRetrying("eval", "while true do string.rep('v', 1e6) end", "0")
	if !strings.Contains(got, "memory limit of 50331648 bytes") {
		t.Errorf("got %s", got)
	}
}
