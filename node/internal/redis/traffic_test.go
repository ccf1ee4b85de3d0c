package redis

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/test/support/seed"
)

// Client libraries do this with more data than the socket buffers hold.
func TestPipelineMayBeSentBeforeAnyReplyIsRead(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	value := strings.Repeat("x", 10_000)
	client.want("set a "+value, "OK")
	const commands = 5000
	for range commands / 100 {
		client.send(slices.Repeat([]string{"get a " + strings.Repeat(" ", 2000)}, 100)...)
	}
	for i := range commands {
		if got := client.reply(); len(got) != len(value)+2 {
			t.Fatalf("reply %d: got %.50s", i, got)
		}
	}
	client.want("echo x", `"x"`)
}

func TestOversizedValueIsRejectedWithoutDisconnect(t *testing.T) {
	c := newCluster()
	client := c.start(t, func(c *Config) { c.MaxValue = 100 << 10 }).dial()
	for _, size := range []int{100 << 10, 100<<10 + 1, 40 << 20} {
		_, _ = fmt.Fprintf(client, "*3\r\n$3\r\nset\r\n$1\r\na\r\n$%d\r\n%s\r\n", size, strings.Repeat("x", size))
		want := "OK"
		if size > 100<<10 {
			want = "-TOOLARGE too long: an argument has"
		}
		if got := client.reply(); !strings.HasPrefix(got, want) {
			t.Errorf("%d bytes: got %s, want %s", size, got, want)
		}
	}
	client.want("strlen a", "102400", "append a x", "-TOOLARGE...", "strlen a", "102400")
}

// The write limit restricts which commands may start, not how far a started one may grow.
func TestALargeCommandDoesNotWaitForItsOwnMemory(t *testing.T) {
	t.Parallel()
	client := newCluster().start(t, func(c *Config) {
		c.Limits.Requests = backpressure.NewLimiter(512 << 10)
		c.Limits.Requests.Downstream = backpressure.NewLimiter(1)
	}).dial()
	value := strings.Repeat("x", 60_000)
	client.want("set a "+value+" ex 60", "OK")
	client.want("multi", "OK", "set a "+value, "QUEUED", "set a "+value, "QUEUED", "exec", "[OK OK]")
}

// Bulk loaders turn replies off.
func TestMutedRepliesTakeNoMemory(t *testing.T) {
	t.Parallel()
	refused := 0
	client := newCluster().start(t, func(c *Config) {
		c.Limits.Responses, c.OnOverload = backpressure.NewLimiter(4<<20), func() { refused++ }
	}).dial()
	client.want("set a "+strings.Repeat("x", 60_000), "OK")
	client.send("client reply off")
	client.send(slices.Repeat([]string{"get a"}, 100)...)
	if client.want("client reply on", "OK"); refused > 0 {
		t.Errorf("%d times there was no memory for replies that are not sent", refused)
	}
}

// A few bytes of input can request a megabyte of output.
func TestRepliesHaveALimit(t *testing.T) {
	t.Parallel()
	client := newCluster().start(t, nil).dial()
	grow := []string{"setrange a 1048575 x", "setbit b 8388607 1", "set c " + strings.Repeat("x", 60_000)}
	for i, key := range []string{"a", "b", "c"} {
		client.send(append(grow[i:i+1:i+1], slices.Repeat([]string{"get " + key}, 80)...)...)
		for reply := range 81 {
			if got := client.skip(); strings.HasPrefix(got, "-") {
				t.Fatalf("%s, reply %d: got %s", key, reply, got)
			}
		}
	}
	long := `eval "return string.rep('x', 30000000)" 0`
	client.send(long, long, long, "multi", long, long, "exec", "multi", long, long, long, "exec")
	x, tooMuch := "$30000000", unserved+"the reply would exceed 67108864 bytes; request less data at a time"
	for i, want := range []string{
		x, x, x,
		"+OK", "+QUEUED", "+QUEUED", fmt.Sprint([]string{x, x}),
		"+OK", "+QUEUED", "+QUEUED", "+QUEUED", tooMuch,
	} {
		if got := client.skip(); got != want {
			t.Fatalf("reply %d: got %s, want %s", i, got, want)
		}
	}
	client.send("multi", `eval "redis.call('setrange', KEYS[1], 1048575, 'x')" 1 d`)
	client.send(slices.Repeat([]string{"get d"}, 70)...)
	for range 72 {
		client.skip()
	}
	client.want("exec", tooMuch, "get d", "nil")
}

func TestALargeReplyIsRefused(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	names := make([]string, 70)
	for i := range names {
		names[i] = fmt.Sprint("k", i)
		c.write(names[i], "text/plain", strings.Repeat("x", 1<<20))
	}
	client.want("mget "+strings.Join(names, " "), "-TOOLARGE the keys of the command hold too much data...")
	for range 70 { // separate commands are not limited together
		client.send("get k1")
	}
	for range 70 {
		if got, want := client.skip(), fmt.Sprint("$", 1<<20); got != want {
			t.Fatalf("got %.50s, want %s", got, want)
		}
	}
}

func TestDrainAnswersCommandsInProgress(t *testing.T) {
	c := newCluster()
	n := c.start(t, nil)
	busy, idle := n.dial(), n.dial()
	idle.want("ping", "PONG")
	began, resume := make(chan bool), make(chan bool)
	c.beforeNextCommit(func() { began <- true; <-resume })
	busy.send("incr a", "incr a")
	<-began
	ended := make(chan error, 1)
	go func() { ended <- n.Drain(context.Background()) }()
	idle.wantEnd()
	_ = idle.Close()
	close(resume)
	for _, want := range []string{"1", "2"} {
		if got := busy.reply(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	busy.wantEnd()
	_ = busy.Close()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	late := n.dial()
	late.want("ping", "-LOADING...")
	late.wantEnd()
}

// go-redis would otherwise resend all of it.
func TestDrainAnswersAWholePipeline(t *testing.T) {
	c := newCluster()
	n := c.start(t, nil)
	client := n.dial()
	c.beforeNextCommit(n.EndConnections)
	client.send(slices.Repeat([]string{"incr a" + strings.Repeat(" ", 1000)}, 100)...)
	for i := range 100 {
		if got, err := client.next(); got != fmt.Sprint(i+1) {
			t.Fatalf("got %s, %v; want %d", got, err, i+1)
		}
	}
	client.wantEnd()
}

// A key must not take more than the 400 bytes that the cache of a database counts for it.
func TestManySmallKeysTakeLittleMemory(t *testing.T) {
	const keys = 50_000
	del := []string{"del"}
	for i := range keys {
		del = append(del, fmt.Sprintf("%06d", i))
	}
	c := newCluster()
	client := c.start(t, nil).dial()
	client.want("set 000000 1", "OK")
	before := liveHeap()
	var most atomic.Int64
	c.afterRound.Store(new(func() { most.Store(max(most.Load(), liveHeap()-before)) }))
	if errors, last := client.stream(del); errors != nil || last != ":1" {
		t.Errorf("got %s and %s, want 1", errors, last)
	}
	runtime.KeepAlive(del)
	if perKey := most.Load() / keys; perKey <= 0 || perKey > 400 {
		t.Errorf("DEL takes %d bytes for each key", perKey)
	}
}

func TestCloseDoesNotWaitForAHangingCommand(t *testing.T) {
	c := newCluster()
	n := c.start(t, nil)
	client := n.dial()
	client.want("incr a", "1")
	began, resume := make(chan bool), make(chan bool)
	defer close(resume)
	c.beforeNextCommit(func() { began <- true; <-resume })
	client.send("incr a")
	<-began
	closed := make(chan bool)
	go func() { n.Close(); close(closed) }()
	select {
	case <-closed:
	case <-time.After(10 * time.Second):
		t.Fatal("Close waits")
	}
	_ = client.SetDeadline(time.Now().Add(10 * time.Second))
	client.wantEnd()
}

func TestHalfClosedClientGetsItsReply(t *testing.T) {
	n := newCluster().start(t, nil)
	for range 300 {
		client := n.dial()
		_ = client.SetDeadline(time.Now().Add(10 * time.Second))
		client.want("ping", "PONG")
		client.send("ping")
		if err := client.Conn.(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(client.in); string(got) != "+PONG\r\n" || err != nil {
			t.Fatalf("got %q, %v; want PONG and the end", got, err)
		}
	}
}

func TestScanReturnsEveryKeyThatExistsThroughout(t *testing.T) {
	t.Parallel()
	for seed := range seed.Series(5) {
		random := rand.New(rand.NewPCG(seed, 0))
		c := newCluster()
		nodes := []*testClient{c.start(t, nil).dial(), c.start(t, nil).dial()}
		want := make(map[string]bool)
		var pairs []string
		for i := range 500 {
			key := fmt.Sprintf("%c:%d", 'a'+random.IntN(3), i)
			want[key] = random.IntN(3) > 0 // else it is deleted meanwhile
			pairs = append(pairs, "set "+key+" 1", "OK")
		}
		nodes[0].want(pairs...)
		got := make(map[string]bool)
		cursor := "0"
		for calls := 0; calls == 0 || cursor != "0"; calls++ {
			node := nodes[random.IntN(len(nodes))]
			node.send(fmt.Sprintf("scan %s match b:* count %d", cursor, 1+random.IntN(20)))
			reply := strings.Fields(strings.Trim(node.reply(), "[]"))
			cursor = strings.Trim(reply[0], `"`)
			for _, name := range reply[1:] {
				got[strings.Trim(name, `["]`)] = true
			}
			for key, stays := range want {
				if !stays && random.IntN(100) == 0 {
					delete(want, key)
					node.want("del "+key, "1")
				}
			}
			if calls > 5000 {
				t.Fatal("the scan does not end")
			}
		}
		for key, stays := range want {
			if stays && strings.HasPrefix(key, "b") && !got[key] {
				t.Errorf("seed %d: %s is missing", seed, key)
			}
		}
		for key := range got {
			if key != "" && !strings.HasPrefix(key, "b:") {
				t.Errorf("got %q", key)
			}
		}
	}
}

func TestKeysOfADatabase(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	client.want("mset a 1 b/. 1 b// 1 b/x 1 user:1 1 user:2 1 4/c 1", "OK", "keys *", `["4/c" "a" "b/." "b//" "b/x" "user:1" "user:2"]`)
	client.want("keys b/*", `["b/." "b//" "b/x"]`, "keys b/.*", `["b/."]`, "keys user:[^1]", `["user:2"]`, "scan 0 type hash", `["0" []]`, "scan 0 count 0", "-ERR...", "scan x", "-ERR invalid cursor")
	client.want("dbsize", "7", "select 4", "OK", "mset a 1 b 1", "OK", "dbsize", "2", "keys *", `["a" "b"]`, "randomkey", `"...`, "flushdb", "OK", "dbsize", "0", "randomkey", "nil")
	client.want("select 0", "OK", "dbsize", "7", "select 4", "OK", "flushall async", "OK", "select 0", "OK", "dbsize", "0", "flushall now", "-ERR syntax error")
}

func TestIdleConnectionsAreCounted(t *testing.T) {
	n := newCluster().start(t, nil)
	for range 200 {
		n.dial().want("ping", "PONG")
	}
	if got := len(n.listSessions()); got != 200 {
		t.Errorf("got %d connections, want 200", got)
	}
}

func TestProtocolErrorIsAnsweredBeforeDisconnect(t *testing.T) {
	n := newCluster().start(t, nil)
	client := n.dial()
	_, _ = io.WriteString(client, "set a 1\r\n*1\r\nfoo\r\n"+strings.Repeat("x", 1<<20))
	if got := client.reply() + " " + client.reply(); got != "OK -ERR Protocol error: expected '$', got 'f'" {
		t.Errorf("got %s", got)
	}
	client.wantEnd()
}
