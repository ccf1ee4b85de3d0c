package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestDatabasesAcceptLargeValuesByDefault(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{Memory: nodetest.MediumNode, AnyKeys: true})
	a.createDatabase(t, head.Settings{})
	c := a.DialDatabase(t)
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
		if got := c.DoRetrying(command...); strings.HasPrefix(got, "-") {
			t.Errorf("%s: got %.300s", command[0], got)
		}
	}
	c.Want("config get proto-max-bulk-len", fmt.Sprintf("[proto-max-bulk-len %d]", engine.LargeValue))
	c.Want(fmt.Sprintf("setrange string %d v", engine.LargeValue), "-TOOLARGE ...")
	if got := a.Ask(t, "PUT", "/9/http", value); !strings.HasPrefix(got, "20") {
		t.Errorf("got %.300s for a PUT", got)
	}
	other := b.DialDatabase(t)
	for _, read := range []string{"get string", "get http", "hget job data", "lpop list"} {
		if got := other.DoRetrying(strings.Fields(read)...); got != value {
			t.Errorf("%s: got %d bytes: %.100s", read, len(got), got)
		}
	}

	c.Want("select 8", "OK")
	c.Want("config get proto-max-bulk-len", fmt.Sprintf("[proto-max-bulk-len %d]", engine.LargeValue))
	c.Want("config get atomic-max-bulk-len", fmt.Sprintf("[atomic-max-bulk-len %d]", engine.LargeValue))
	if got := c.DoRetrying("set", "string", value); got != "OK" {
		t.Errorf("got %.300s at the first use of a database", got)
	}
	if got := a.Ask(t, "PUT", "/7/http", value); !strings.HasPrefix(got, "413") {
		t.Errorf("got %.300s for a PUT of a plain key", got)
	}
}

func TestATransactionAboveTheLimitsSaysWhatHelps(t *testing.T) {
	t.Parallel()
	for memory, want := range map[int64][]string{
		nodetest.MediumNode: {"memory limit of 50331648 bytes", "Give more to a."},
		nodetest.LargeNode:  {"memory limit of 402653184 bytes"},
	} {
		n := run(t, Config{Name: "a", Memory: memory})
		n.createDatabase(t, head.Settings{})
		c := n.DialDatabase(t)
		c.Retry("setrange value 999999 v", "1000000")
		hash := c.DoRetrying("script", "load", "redis.call('incr', 'runs') while true do redis.call('get', 'value') end")
		reply := c.DoRetrying("evalsha", hash, "0")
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
		c.Retry("get runs", "nil")
	}
}
