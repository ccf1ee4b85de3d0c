package databases

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestAcceptedValuesOutliveALowerLimit(t *testing.T) {
	t.Parallel()
	a := embedded.Run(t, node.Config{Name: "a", Memory: nodetest.MediumNode})
	a.CreateDatabase(t)
	job := strings.Repeat("j", 2*node.DefaultMaxValue)
	largest := strings.Repeat("j", 9<<20) // a sorted set stores it twice, which exceeds the usual limit on writes
	check := func(c nodetest.DatabaseClient, want string, command ...string) {
		t.Helper()
		if got := c.DoRetrying(command...); !strings.HasPrefix(got, want) {
			t.Fatalf("%.60q: got %.300s, want %.20s", command, got, want)
		}
	}
	check(a.DialDatabase(t), "1", "rpush", "queue", job)
	check(a.DialDatabase(t), "1", "rpush", "largest", largest)
	b := embedded.Run(t, node.Config{Name: "b", Memory: nodetest.SmallNode, Join: []string{a.Address()}})
	nodetest.Await(t, "a small member", func() bool { return b.IsReady(t) })
	check(b.DialDatabase(t), "1", "eval", "return redis.call('zadd', 'twice', 1, redis.call('lpop', 'largest'))", "0")
	for _, n := range []*embedded.Node{a, b} {
		c := n.DialDatabase(t)
		check(c, "-TOOLARGE", "rpush", "queue", job)
		check(c, "-TOOLARGE", "eval", "redis.call('rpush', 'new', ARGV[1])", "0", job)
		check(c, job, "blmove", "queue", "active", "left", "right", "1")
		check(c, job, "lmove", "active", "active", "left", "right")
		check(c, "1", "copy", "active", "copy")
		check(c, "1", "lrem", "copy", "1", job)
		check(c, "1", "eval", "return redis.call('zadd', 'reserved', 1, redis.call('lpop', 'active'))", "0")
		check(c, "1", "zscore", "reserved", job)
		check(c, "1", "eval", "redis.call('zrem', 'reserved', ARGV[1]) return redis.call('rpush', 'queue', ARGV[1])", "0", job)
	}
}

func TestStreamReadsReturnFewerEntriesOnlyAboveTheLimits(t *testing.T) {
	t.Parallel()
	n := embedded.Run(t, node.Config{Memory: nodetest.SmallNode}) // a transaction reads at most 20 MB
	n.CreateDatabase(t)
	c := n.DialDatabase(t)
	c.AddEntries("a", 24)
	c.AddEntries("b", 2)
	for _, step := range []struct {
		command string
		a, b    int
	}{
		{"xread count 12 streams a b 0 0", 12, 2},
		{"xread streams a b 0 0", 9, 1},
		{"xread block 1000 streams a 0", 9, 0},
		{"xreadgroup group g c count 100 block 1000 streams a b > >", 9, 1},
		{"xreadgroup group g c streams a 0", 9, 0},
		{"xreadgroup group g c streams a >", 15, 0},
		{"xreadgroup group g c streams a 0", 9, 0},
	} {
		reply := c.UntilServed(func() string { return c.Do(strings.Fields(step.command)...) })
		if a, b := strings.Count(reply, "a-field"), strings.Count(reply, "b-field"); a != step.a || b != step.b {
			t.Errorf("%+v: got %d and %d entries: %.100s", step, a, b, reply)
		}
	}
	c.Want("xpending a g", "[24 1-0 24-0 [[c 24]]]")
	c.Retry("xrange a - +", "-TOOLARGE ...")
}

func TestLookupsInPagedSetsAreLimited(t *testing.T) {
	t.Parallel()
	a := embedded.Run(t, node.Config{})
	a.CreateDatabase(t)
	c := a.DialDatabase(t)
	c.Want(`eval "for i = 1, 2000 do redis.call('sadd', 's', i) end" 0`, "nil")
	c.Want("sintercard 3 s s s", "2000")
	c.Want("sintercard 2000"+strings.Repeat(" s", 2000), "-TOOLARGE ...")
}

func TestEveryFormOfListPopLetsTheWorkerRecordItsJob(t *testing.T) {
	t.Parallel()
	pops := []string{
		"lpop $A", "rpop $A", "blpop $A 1", "brpop $A 1", "lmpop 1 $A right", "blmpop 1 1 $A right",
		"lmove $A $B right left", "blmove $A $B right left 1", "rpoplpush $A $B", "brpoplpush $A $B 1",
	}
	tokens := "admin " + nodetest.AdminToken + "\n"
	for i := range pops {
		tokens += fmt.Sprintf("write token-of-the-worker-number-%d prefix=9/%[1]d: max-size=64KiB\n", i)
	}
	n := embedded.RunShared(t, tokens)
	n.CreateDatabase(t)
	admin := n.DialDatabaseAs(t, nodetest.AdminToken)
	for i, pop := range pops {
		admin.Want(fmt.Sprintf("rpush %d:jobs job %s job", i, strings.Repeat("j", 62<<10)), "3")
		worker := n.DialDatabaseAs(t, fmt.Sprint("token-of-the-worker-number-", i))
		record := fmt.Sprintf("hset %d:started job 1", i)
		worker.Want(record, "-OOM ...")
		nodetest.RunExample(worker.RedisClient, pop, "$A", fmt.Sprint(i, ":jobs"), "$B", fmt.Sprint(i, ":busy"))
		if got := worker.Do(strings.Fields(record)...); got != "1" {
			t.Errorf("after %s: got %s, want 1", pop, got)
		}
	}
}

func TestTheSlowLogHasTheCommandsOfATransaction(t *testing.T) {
	t.Parallel()
	n := embedded.Run(t, node.Config{Bind: "127.0.0.1"})
	n.CreateDatabase(t)
	c := n.DialDatabase(t)
	c.Want("config set slowlog-log-slower-than 1", "OK")
	c.WantExec("[1]", "incr counted")
	if got := c.Do("slowlog", "get"); !strings.Contains(got, "[incr counted]") {
		t.Errorf("got %s, want an entry for INCR", got)
	}
}

func TestAPipelineKeepsItsOrderAcrossDatabases(t *testing.T) {
	t.Parallel()
	n := embedded.Run(t, node.Config{Bind: "127.0.0.1"})
	n.CreateDatabase(t)
	c := n.DialDatabase(t)
	c.Send("set k first", "select 0", "get k", "set k second", "select 9", "get k", "flushall", "select 0", "get k")
	for _, want := range []string{"OK", "OK", "nil", "OK", "OK", "first", "OK", "OK", "nil"} {
		c.WantNext(want)
	}
}

func TestAFullQuotaAllowsRecordingAJobAndLargeRemovals(t *testing.T) {
	t.Parallel()
	n := embedded.RunShared(t, nodetest.SharedTokens+"write "+nodetest.CacheToken+" name=jobs db=9 max-size=6MiB\n")
	n.CreateDatabase(t)
	admin := n.DialDatabaseAs(t, nodetest.AdminToken)
	job := strings.Repeat("j", 300<<10)
	admin.Do("rpush", "jobs", job)
	admin.Want(`eval "for i = 1, 1000 do local v = string.rep('v', 3000) `+
		`redis.call('rpush', 'log', v) redis.call('xadd', 'events', '*', 'f', v) end" 0`, "nil")
	admin.Want("keys jobs", "[jobs]") // this waits for the write-backs
	c := n.DialDatabaseAs(t, nodetest.CacheToken)
	c.Want("hset unacked 1 job", "-OOM ...")
	n.DialDatabaseAs(t, nodetest.CacheToken).Want("brpop jobs 1", "[jobs j...]")
	c.Want("lpush jobs new", "-OOM ...")
	if got := c.Do("hset", "unacked", "1", job); got != "1" {
		t.Errorf("recording the job: got %s, want 1", got)
	}
	c.WantExec("[OK 850]", "ltrim log 0 149", "xtrim events maxlen 150")
}

func TestAVolatileCacheKeepsKeysWithoutATTLAndRenewedKeys(t *testing.T) {
	t.Parallel()
	n := embedded.RunShared(t, strings.Replace(nodetest.EvictingTokens, "evict=true", "evict=volatile", 1))
	n.CreateDatabase(t)
	c := n.DialDatabaseAs(t, nodetest.EvictingToken)
	c.Want("config get maxmemory-policy", "[maxmemory-policy volatile-lru]")
	c.Want("set permanent v", "OK")
	c.Want("set renewed v ex 600", "OK")
	c.Want("set read v ex 604800", "OK")
	for _, prefix := range []string{"a", "b", "c", "d"} {
		if failure := c.SetMany(prefix, 100, "ex 7200"); failure != "" {
			t.Fatal(failure)
		}
		c.Want("expire renewed 600", "1")
		c.Do("get", "read")
	}
	nodetest.Await(t, "the eviction of the oldest key", func() bool { return c.Do("exists", "read") == "0" })
	c.Want("mget permanent renewed d99", "[v v v]")

	written := 0
	nodetest.Await(t, "a rejection that names the cause", func() bool {
		written++
		return strings.Contains(c.SetMany(fmt.Sprint(written, ":"), 50, ""), "keys without a TTL")
	})
	c.Want("mget permanent 1:0 renewed", "[v v nil]")
}

func TestASmallNodeOrTheFlagKeepsTheLimitOnValues(t *testing.T) {
	t.Parallel()
	for _, cfg := range []node.Config{{Memory: nodetest.SmallNode}, {Memory: nodetest.LargeNode, MaxValue: node.DefaultMaxValue}} {
		n := embedded.Run(t, cfg)
		n.CreateDatabase(t)
		if got := n.DialDatabase(t).DoRetrying("set", "k", strings.Repeat("v", node.DefaultMaxValue+1)); !strings.HasPrefix(got, "-TOOLARGE") {
			t.Errorf("got %.300s with %d bytes of memory", got, cfg.Memory)
		}
	}
}

// readMuch allocates 100 MB for the replies of its commands, which exceeds the usual limit of a script.
const readMuch = `eval "for i = 1, 100 do redis.call('get', KEYS[1]) end return redis.call('incr', KEYS[2])" 2 value runs`

func TestAScriptAboveTheUsualLimitsRunsOnceAndInOrder(t *testing.T) {
	t.Parallel()
	n := embedded.Run(t, node.Config{Memory: nodetest.LargeNode})
	n.CreateDatabase(t)
	c := n.DialDatabase(t)
	c.Retry("setrange value 999999 v", "1000000")
	// A busy node may reject the script and run its neighbours, so each attempt starts from zero.
	got := c.UntilServed(func() string {
		c.Retry("set runs 0", "OK")
		c.Send("incr runs", readMuch, "incr runs")
		replies := fmt.Sprintln(c.Next(), c.Next(), c.Next())
		if strings.Contains(replies, "-TRYAGAIN") || strings.Contains(replies, "this command had no effect") {
			return "-TRYAGAIN " + replies
		}
		return replies
	})
	got += c.UntilServed(func() string {
		c.Want("multi", "OK")
		c.Want("incr runs", "QUEUED")
		c.Want(readMuch, "QUEUED")
		return c.Do("exec")
	})
	if want := "1 2 3\n[4 5]"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAnEndlessLoopGetsNoHigherLimits(t *testing.T) {
	t.Parallel()
	n := embedded.Run(t, node.Config{Memory: nodetest.LargeNode})
	n.CreateDatabase(t)
	got := n.DialDatabase(t).DoRetrying("eval", "while true do string.rep('v', 1e6) end", "0")
	if !strings.Contains(got, "memory limit of 50331648 bytes") {
		t.Errorf("got %s", got)
	}
}

func TestAClientMaySendALongPipelineBeforeItReadsLargeReplies(t *testing.T) {
	t.Parallel()
	const count, fillers = 40, 400 // both directions exceed the buffers of the sockets
	n := embedded.Run(t, node.Config{Memory: 8 << 30})
	n.CreateDatabase(t)
	value := n.DialDatabase(t).StoreLargeField()
	c := n.DialDatabase(t)
	filler := "hexists missing " + strings.Repeat("f", 50_000)
	c.Send(append(slices.Repeat(nodetest.LargeBlock, count), slices.Repeat([]string{filler}, fillers)...)...)
	for i := range count {
		c.WantLarge("OK", "QUEUED", "QUEUED", fmt.Sprintf("[%d %s]", i+1, value))
	}
	c.WantLarge(slices.Repeat([]string{"0"}, fillers)...)
}
