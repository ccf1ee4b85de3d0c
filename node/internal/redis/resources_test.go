package redis

import (
	"fmt"
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	redisclient "github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/memory/budget"
	"github.com/protocol7/snakes/replication"
)

// smallNode sets the memory limits of a node with 256 MiB.
func smallNode(c *Config) {
	c.Budget = budget.Divide(256 << 20)
	c.Limits.Requests = backpressure.NewLimiter(16 << 20)
	c.Limits.Responses = backpressure.NewLimiter(16 << 20)
}

// stream sends commands while it reads their replies. It returns the errors among them and the last reply.
func (c *testClient) stream(commands ...[]string) (errors []string, last string) {
	c.t.Helper()
	var request []byte
	for _, args := range commands {
		request = redisclient.AppendCommand(request, args...)
	}
	go func() { _, _ = c.Write(request) }() // a failure also fails the reads
	for range commands {
		last = c.skip()
		if strings.HasPrefix(last, "-") {
			errors = append(errors, last)
		}
	}
	return errors, last
}

func transactionOf(count int, args ...string) [][]string {
	return slices.Concat([][]string{{"multi"}}, slices.Repeat([][]string{args}, count), [][]string{{"exec"}})
}

func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestAnIdleConnectionKeepsNoLargeArgument(t *testing.T) {
	n := newCluster().start(t, nil)
	large := strings.Repeat("n", 1<<20)
	before := liveHeap()
	for line, want := range map[string]string{
		"client setname":          "-TOOLARGE",
		"client setinfo lib-name": "-TOOLARGE",
		"client setinfo lib-ver":  "-TOOLARGE",
		"hello 2 setname":         "-TOOLARGE",
		"subscribe":               "-",
		"watch":                   "-",
		"auth default":            "OK",
		"hello 2 auth default":    "[",
	} {
		client := n.dial()
		if got := client.do(append(strings.Fields(line), large)...); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %.100s, want %s", line, got, want)
		}
		client.want("client setname "+large[:1024], "OK")
	}
	if kept := liveHeap() - before; kept > int64(len(large))*3/4 {
		t.Errorf("the connections keep %d bytes", kept)
	}
	runtime.KeepAlive(large)
}

func TestRequestsWithinTheLimitsWorkOnAnIdleSmallNode(t *testing.T) {
	client := newCluster().start(t, smallNode).dial()
	value := strings.Repeat("v", 1_000_000)
	mset := []string{"mset"}
	mget := []string{"mget"}
	for i := range 16 {
		mset = append(mset, fmt.Sprint(i), value)
		mget = append(mget, fmt.Sprint(i), fmt.Sprint(i))
	}
	for name, commands := range map[string][][]string{
		"a transaction of large commands": transactionOf(16, "set", "k", value),
		"a transaction of one command":    transactionOf(1, mset...),
		"a transaction of small commands": transactionOf(100_000, "ping"),
		"a command and a reply":           {mset, mget},
	} {
		if errors, _ := client.stream(commands...); errors != nil {
			t.Errorf("%s: got %s", name, errors[0])
		}
	}
}

func TestATransactionThatCanNeverFitFailsPermanentlyAndHoldsNothing(t *testing.T) {
	n := newCluster().start(t, smallNode)
	client := n.dial()
	for _, commands := range [][][]string{
		transactionOf(17, "set", "k", strings.Repeat("v", 1_000_000)),
		transactionOf(100_000+1, "ping"),
	} {
		errors, _ := client.stream(commands[:len(commands)-1]...)
		if len(errors) != 1 || !strings.HasPrefix(errors[0], "-TOOLARGE") {
			t.Errorf("got %q, want one TOOLARGE", errors)
		}
		awaitCondition(t, "the memory is released", func() bool { return n.config.Limits.Requests.Used() == 0 })
		client.want("exec", "-EXECABORT...")
	}
}

func awaitCondition(t *testing.T, description string, isMet func() bool) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !isMet(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", description)
		}
	}
}

func TestATransactionOfCommandCallsIsBounded(t *testing.T) {
	const calls = 20_000
	client := newCluster().start(t, smallNode).dial()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, last := client.stream(transactionOf(calls, "command")...)
	runtime.ReadMemStats(&after)
	if !strings.Contains(last, unserved+"the reply would exceed") {
		t.Errorf("got %.100s, want errors beyond the reply limit", last)
	}
	// This includes the client. Building each reply anew takes several gigabytes.
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 1<<30 {
		t.Errorf("allocated %d MiB", allocated>>20)
	}
	client.want("command info"+strings.Repeat(" get", 1025), "-TOOLARGE...")
}

func TestRepliesWithoutKeysNeedMemoryToo(t *testing.T) {
	t.Parallel()
	n := newCluster().start(t, smallNode)
	responses := n.config.Limits.Responses
	if err := responses.Acquire(t.Context(), responses.Size()); err != nil {
		t.Fatal(err)
	}
	defer responses.Release(responses.Size())
	errors, last := n.dial().stream([]string{"command"}, []string{"echo", strings.Repeat("x", 5000)}, []string{"ping"})
	if len(errors) == 0 || !strings.Contains(errors[0], "overloaded") || last != "+PONG" {
		t.Errorf("got %q and %s, want an overload and PONG", errors, last)
	}
}

func TestALongPipelineOnOneKeyNeedsFewWrites(t *testing.T) {
	const commands = 2000
	large := strings.Repeat("x", 500<<10)
	for _, row := range []struct {
		first, next string
		writes      int
	}{
		{"lpush k", "lpush k m%d", 10},
		{"sadd k", "sadd k m%d", 10},
		{"zadd k 0", "zadd k %[1]d m%[1]d", 10},
		{"hset k f", "hset k f%d v", 10},
		{"set k", "getbit k %d", 40},
		{"set k", "setbit k %d 1", 40},
	} {
		c := newCluster()
		client := c.start(t, nil).dial()
		client.do(append(strings.Fields(row.first), large)...)
		var pipeline [][]string
		for i := range commands {
			pipeline = append(pipeline, strings.Fields(fmt.Sprintf(row.next, i)))
		}
		var errors []string
		commits := c.countCommits(func() { errors, _ = client.stream(pipeline...) })
		if errors != nil || commits > row.writes {
			t.Errorf("%s: %d errors, and %d commits for %d commands", row.next, len(errors), commits, commands)
		}
	}
}

func TestAPipelineThatTakesTooLongIsSplitInsteadOfRejected(t *testing.T) {
	t.Parallel()
	c := newCluster()
	client := c.start(t, nil).dial()
	client.want("set b 0", "OK")
	// Each script takes longer than a round, so the writes before it do not wait for those after it.
	const slow = `eval "local start = os.clock() while os.clock() - start < 0.03 do end return redis.call('incr', 'b')" 0`
	before := c.commits.Load()
	client.want(slow, "1", slow, "2", slow, "3", slow, "4", slow, "5", slow, "6")
	if got := c.commits.Load() - before; got < 6 {
		t.Errorf("got %d commits for 6 slow scripts, want one for each", got)
	}
}

func TestLongCommandsStopWhenTheirClientLeaves(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reports that a client has left")
	}
	t.Parallel()
	c := newCluster()
	n := c.start(t, nil)
	waiting := n.dial()
	waiting.want(fmt.Sprintf(`eval "for i = 1, %d do redis.call('set', 'k' .. i, '') end" 0`, 2*replication.MaxSpan), "nil")
	waiting.want("set k0 v", "OK")
	waiting.send("wait 9 0")
	_ = waiting.Close()
	c.setFails(func(op string) error {
		if op == opRead {
			time.Sleep(hangUpInterval * 3 / 2)
		}
		return nil
	})
	listing := n.dial()
	listing.send("keys *")
	_ = listing.Conn.(*net.TCPConn).CloseWrite()
	if got := listing.reply(); got != "-"+string(errClientLeft) {
		t.Errorf("got %.50s, want %s", got, errClientLeft)
	}
	awaitCondition(t, "the sessions have ended", func() bool { return len(n.listSessions()) == 0 })
}

func TestAClientThatDoesNotReadLeavesMemoryForCommands(t *testing.T) {
	t.Parallel()
	n := newCluster().start(t, func(c *Config) { c.Limits.Requests = backpressure.NewLimiter(1 << 20) })
	stalled := n.dial()
	stalled.do("set", "a", strings.Repeat("x", 100_000))
	go func() { _, _ = stalled.Write([]byte(strings.Repeat("get a\r\n", 500_000))) }() // fails at the end
	awaitCondition(t, "the node has read ahead", func() bool { return n.readAhead.Used() >= 1<<19 })
	if got := n.dial().do("set", "b", strings.Repeat("x", 1_000_000)); got != "OK" {
		t.Errorf("got %s", got)
	}
	_ = stalled.Close()
	awaitCondition(t, "the memory is released", func() bool { return n.ReservedBytes() == 0 })
}

func TestBlockedAndWatchedKeysAreChargedToTheWatches(t *testing.T) {
	n := newCluster().start(t, func(c *Config) { c.Limits.Watches = backpressure.NewLimiter(4) })
	awaitUsed := func(want int64) {
		t.Helper()
		awaitCondition(t, fmt.Sprint(want, " watches"), func() bool { return n.config.Limits.Watches.Used() == want })
	}
	long := strings.Repeat("k", 60_000)
	waiter, other := n.dial(), n.dial()
	_, _ = waiter.Write(redisclient.AppendCommand(nil, "blpop", long+"1", long+"2", "jobs", "0")) // the read fails too
	awaitUsed(3)

	// Without memory, a command takes an available element, but cannot wait.
	other.want("rpush ready 1", "1")
	if got := other.do("blpop", long+"1", long+"2", "ready", "0"); got != `["ready" "1"]` {
		t.Errorf("got %.80s, want the available element", got)
	}
	_, _ = other.Write(redisclient.AppendCommand(nil, "blpop", long+"1", long+"2", "ready", "0"))
	other.wantEnd()
	other = n.dial()
	other.want("rpush jobs 1", "1")
	waiter.wantReplies(`["jobs" "1"]`)
	awaitUsed(0)

	other.want("watch"+strings.Repeat(" k", 200), "OK")
	awaitUsed(2)
	other.want("unwatch", "OK")
	awaitUsed(0)
}

func TestListingsReserveTheirPageFirst(t *testing.T) {
	n := newCluster().start(t, func(c *Config) { c.Limits.Responses = backpressure.NewLimiter(1 << 20) })
	c := n.dial()
	c.want("set a 1", "OK")
	if err := n.config.Limits.Responses.Acquire(t.Context(), 1<<20); err != nil {
		t.Fatal(err)
	}
	c.want("scan 0", "-TRYAGAIN...")
	c.want("keys *", "-TRYAGAIN...")
	n.config.Limits.Responses.Release(1 << 20)
	c.want("scan 0", `["0" ["a"]]`, "keys *", `["a"]`)
}

func TestALongInlineCommandNeedsMemory(t *testing.T) {
	n := newCluster().start(t, nil)
	c := n.dial()
	_, _ = c.Write([]byte("exists " + strings.Repeat("k", 60_000))) // a failure also fails the read
	awaitCondition(t, "a reservation", func() bool { return n.config.Limits.Requests.Used() > 60_000 })
	_, _ = c.Write([]byte("\r\n"))
	c.wantReplies("0")
	awaitCondition(t, "its release", func() bool { return n.config.Limits.Requests.Used() == 0 })
}

func TestAWriteFailsWithoutEffectIfUnreadRepliesFillTheMemory(t *testing.T) {
	n := newCluster().start(t, func(c *Config) {
		c.Budget.Memory = 8 << 20
		c.Limits.Responses = backpressure.NewLimiter(1 << 20)
	})
	const write = `eval "redis.call('incr', 'n') return string.rep('x', 900000)" 0`
	if err := n.config.Limits.Responses.Acquire(t.Context(), 1<<20); err != nil {
		t.Fatal(err)
	}
	defer n.config.Limits.Responses.Release(1 << 20)
	stalled, c := dialPipe(t, n.Server), n.dial()
	stalled.send(write)
	awaitCondition(t, "the first write", func() bool { return c.do("get", "n") == `"1"` })
	c.want(write, "-TRYAGAIN...")
	c.want("incr n", "2")
	_ = stalled.Close()
	awaitCondition(t, "the memory is released", func() bool { return n.ReservedBytes() == 0 })
	c.want(write, `"xxx...`)
}
