package redis

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// pipeEnd is an in-memory connection that a server can shut down.
type pipeEnd struct{ net.Conn }

func (p pipeEnd) CloseWrite() error { return p.Close() }

func dialPipe(t *testing.T, server *Server) *testClient {
	near, far := net.Pipe()
	t.Cleanup(func() { _ = near.Close() })
	_ = near.SetDeadline(time.Now().Add(time.Hour))
	server.Serve(&clientconn.Conn{Conn: pipeEnd{far}})
	return &testClient{t, near, bufio.NewReader(near)}
}

// startTracked starts a node whose writes cause invalidations. Its function writes the earlier commits back.
func startTracked(t *testing.T, change func(*Config)) (_ *node, settle func()) {
	c := newCluster()
	n := c.start(t, change)
	c.Replica.SetObserver(n.config.KeyEvents)
	return n, func() { c.settle(0) }
}

// listen subscribes c to invalidations, and returns its ID.
func (c *testClient) listen() string {
	c.t.Helper()
	id := c.do("client", "id")
	c.want("subscribe "+invalidateChannel, `["subscribe" "__redis__:invalidate" 1]`)
	return id
}

// wantInvalidations reads RESP2 messages for the given names. "nil" stands for a flush.
func (c *testClient) wantInvalidations(names ...string) {
	c.t.Helper()
	for _, name := range names {
		if name != "nil" {
			name = fmt.Sprintf("[%q]", name)
		}
		c.wantReplies(`["message" "__redis__:invalidate" ` + name + "]")
	}
}

func TestTrackingFlushesTheCacheAMinuteAfterItsFirstRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newCluster().newServer(t, nil)
		defer server.Close()
		c := dialPipe(t, server)
		c.want("hello 3", "[...", "client tracking on", "OK")
		for range 2 {
			started := time.Now()
			c.want("get a", "nil")
			time.Sleep(40 * time.Second) // less than the flush interval, on the fake clock
			c.want("get b", "nil")       // does not postpone the flush
			c.wantReplies(`["invalidate" nil]`)
			if got := time.Since(started).Round(time.Second); got != time.Minute {
				t.Errorf("the flush arrived after %v, want 1m", got)
			}
			time.Sleep(90 * time.Second) // more than the flush interval, on the fake clock
			c.want("ping", "PONG")       // an empty cache is not flushed
		}
	})
}

// Frappe continues without its local cache only after this error of Redis.
const unknownTarget = "-ERR The client ID you want redirect to does not exist..."

func TestTrackingOptions(t *testing.T) {
	n := newCluster().start(t, nil)
	id := n.dial().do("client", "id")
	const off = `["flags" ["off"] "redirect" -1 "prefixes" []]`
	n.dial().want(
		"client tracking on redirect 7 NOLOOP", unknownTarget,
		"client tracking on redirect 0", unknownTarget,
		"client tracking on redirect x", "-ERR value is not an integer...",
		"client tracking on redirect "+id+" redirect "+id, "-ERR A client can only redirect...",
		"client tracking on redirect", "-ERR syntax error",
		"client tracking maybe", "-ERR syntax error",
		"client tracking on prefix a", "-ERR PREFIX option requires BCAST...",
		"client tracking on bcast optin", "-ERR OPTIN and OPTOUT are not compatible with BCAST...",
		"client tracking on bcast prefix ab prefix b prefix a", "-ERR Prefix 'ab' overlaps...",
		"client tracking on bcast prefix "+strings.Repeat("*", 256), "-TOOLARGE...",
		"client trackinginfo", off,

		"client tracking on optin noloop redirect "+id, "OK", "client caching yes", "OK",
		"client trackinginfo", `["flags" ["on" "optin" "caching-yes" "noloop"] "redirect" `+id+` "prefixes" []]`,
		"client tracking on bcast", "-ERR You can't switch BCAST mode...",
		"client tracking off", "OK", "client trackinginfo", off,

		"client tracking on bcast prefix b", "OK", "client tracking on bcast prefix a", "OK",
		"client tracking on bcast", "-ERR Prefix 'a' overlaps...",
		"client trackinginfo", `["flags" ["on" "bcast"] "redirect" 0 "prefixes" ["a" "b"]]`,
		"client tracking on bcast prefix "+strings.Repeat("*", 255), "OK",
		"reset", "RESET", "client trackinginfo", off,
	)
	if n.config.KeyEvents.IsActive() || n.config.PubSub.HasSubscribers() {
		t.Error("the node still follows changes")
	}
}

func TestRedirectDeliversWhileTheReaderIsBlocked(t *testing.T) {
	n, settle := startTracked(t, nil)
	reader, target, writer := n.dial(), n.dial(), n.dial()
	reader.want("client tracking on redirect "+target.listen(), "OK")
	reader.send("mget a b", "blpop jobs 0")
	reader.wantReplies("[nil nil]")
	for _, name := range []string{"a", "untracked", "a", "b"} {
		writer.want("set "+name+" 1", "OK")
		settle()
	}
	target.wantInvalidations("a", "b")
	_ = target.Close()
	reader.wantEnd()
	awaitCondition(t, "the end of tracking", func() bool { return !n.config.KeyEvents.IsActive() })
}

func TestRedirectSendsEachNameBeforeAFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newCluster().newServer(t, nil)
		defer server.Close()
		reader, target := dialPipe(t, server), dialPipe(t, server)
		reader.want("client tracking on redirect "+target.listen(), "OK")
		long := strings.Repeat("x", maxTrackedName+1)
		for _, c := range []struct {
			name  string
			cause func()
			after time.Duration
		}{
			{"aged", func() {}, maxCacheAge},
			{"missed", server.config.KeyEvents.Missed, redirectDelay},
			{long, func() {}, redirectDelay},
			{"orphaned", func() { _ = reader.Close() }, redirectDelay},
		} {
			started := time.Now()
			reader.want("get "+c.name, "nil")
			c.cause()
			target.wantInvalidations(c.name, "nil")
			if got := time.Since(started); got < c.after || got > c.after+time.Second {
				t.Errorf("%.10s: the flush arrived after %v, want %v", c.name, got, c.after)
			}
		}
	})
}

func TestRedirectDeliversWhileTheReaderIsInATransaction(t *testing.T) {
	for _, options := range []string{"", " noloop"} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster()
			server := c.newServer(t, nil)
			defer server.Close()
			c.Replica.SetObserver(server.config.KeyEvents)
			reader, target, writer := dialPipe(t, server), dialPipe(t, server), dialPipe(t, server)
			reader.want("client tracking on optin redirect "+target.listen()+options, "OK")
			reader.want("client caching yes", "OK", "get a", "nil")
			reader.want("multi", "OK", "client caching yes", "QUEUED", "get a", "QUEUED")
			writer.want("set a 1", "OK")
			target.wantInvalidations("a")

			// The read in the block tracks the key again.
			reader.want("exec", `[OK "1"]`, "get untracked", "nil")
			writer.want("set untracked 1", "OK", "set a 2", "OK")
			target.wantInvalidations("a")
			time.Sleep(time.Second) // on the fake clock
			target.want("ping", `["pong" ""]`)
		})
	}
}

// The node has no observer, so all invalidations come from the client's own commands.
func TestTrackingInvalidatesOwnWritesInTheOrderOfTheReplies(t *testing.T) {
	const key, all = `["invalidate" ["k"]]`, `["invalidate" nil]`
	n := newCluster().start(t, nil)
	for commands, want := range map[string][]string{
		"get k, set k 1": {"nil", key, "OK"},
		`get k, eval "redis.call('set','k',1)" 1 k`:   {"nil", key, "nil"},
		`get k, eval_ro "return 1" 1 k`:               {"nil", "1"},
		"multi, get k, set k 1, exec":                 {"OK", "QUEUED", "QUEUED", key, "[nil OK]", key},
		"get k, flushdb":                              {"nil", all, "OK"},
		"get k, client reply skip, set k 1, echo x":   {"nil", key, `"x"`},
		"get k, del" + strings.Repeat(" k", manyKeys): {"nil", all, "0"},
	} {
		c := n.dial()
		c.want("del k", "...", "hello 3", "[...", "client tracking on", "OK")
		c.send(strings.Split(commands, ", ")...)
		c.wantReplies(want...)
		c.want("ping", "PONG")
	}
}

func TestTrackingAnnouncesAFlushBeforeItsKeysAreSwept(t *testing.T) {
	n, settle := startTracked(t, nil)
	writer := n.dial()
	writer.want("set a 1", "OK")
	settle()
	track := func(options, database string) *testClient {
		c := n.dial()
		c.want("hello 3", "[...", "select "+database, "OK", "client tracking on"+options, "OK", "get a", "...")
		return c
	}
	reader, broadcast, elsewhere := track("", "0"), track(" bcast", "0"), track("", "1")
	writer.want("flushdb", "OK")
	reader.wantReplies(`["invalidate" nil]`)
	broadcast.wantReplies(`["invalidate" nil]`)
	elsewhere.want("ping", "PONG")
}

func TestRedirectFlushesBeforeAGracefulShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newCluster().newServer(t, nil)
		defer server.Close()
		reader, target := dialPipe(t, server), dialPipe(t, server)
		reader.want("client tracking on redirect "+target.listen(), "OK", "get a", "nil")
		server.Stop()
		target.wantInvalidations("a", "nil")
		target.wantEnd()
	})
}

func TestBroadcastReportsNamesAsClientsSeeThem(t *testing.T) {
	n, settle := startTracked(t, nil)
	client, writer := n.dial(), n.dial()
	client.want("hello 3", "[...", "client tracking on bcast prefix a* prefix é/", "OK")
	for _, name := range []string{"a*", "a* 100%", "é/../\x00", "é/" + strings.Repeat("long", 500)} {
		for _, command := range [][]string{{"sadd", name, "x"}, {"del", name}} {
			writer.want("set ab 1", "OK")
			writer.do(command...)
			settle()
			client.wantReplies(fmt.Sprintf(`["invalidate" [%q]]`, name))
		}
	}
	client.send("set a* 1") // a client reads its own writes
	client.wantReplies(`["invalidate" ["a*"]]`, "OK")
}

func TestBroadcastFlushesUntilItFollowsChangesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var view atomic.Pointer[pubsub.View]
		view.Store(loneView)
		c := newCluster()
		server := c.newServer(t, func(config *Config) { config.PubSub = newHub(t, view.Load) })
		defer server.Close()
		c.Replica.SetObserver(server.config.KeyEvents)
		reader, target, writer := dialPipe(t, server), dialPipe(t, server), dialPipe(t, server)
		reader.want("client tracking on bcast redirect "+target.listen(), "OK")
		server.config.KeyEvents.Missed()
		target.wantInvalidations("nil", "nil")

		// The target stays connected, although the hub closes all subscribers.
		view.Store(&pubsub.View{Rosters: [][]string{{"a", "b", "c"}}})
		target.wantInvalidations("nil", "nil", "nil")
		writer.want("client tracking on bcast", "-TRYAGAIN...")
		view.Store(loneView)
		target.wantInvalidations("nil")
		writer.want("set a 1", "OK")
		target.wantInvalidations("a")
	})
}

func TestBroadcastFlushesAClientThatFallsBehind(t *testing.T) {
	for _, changes := range []int{maxWaitingChanges / 300, 200_000} { // the second exceeds the hub's limit
		n, _ := startTracked(t, nil)
		writer, client := n.dial(), n.dial()
		writer.want("set "+strings.Repeat("k", 100)+" 1", "OK")
		var record replication.Record
		awaitCondition(t, "the write-back", func() bool {
			record, _ = n.config.Store.Get("0/" + strings.Repeat("k", 100))
			return record.Value != nil
		})
		client.want("hello 3", "[...", "client tracking on bcast", "OK", "multi", "OK")
		for range changes {
			n.config.KeyEvents.Observe(replication.Transition{After: record})
		}
		if got := n.config.PubSub.Stats().BacklogBytes; got > 32<<20 {
			t.Errorf("the backlog has %d bytes", got)
		}
		client.want("discard", "OK")
		client.wantReplies(`["invalidate" nil]`)
	}
}

func TestTrackingMemoryDisconnectsTheLargestStalledTarget(t *testing.T) {
	n, _ := startTracked(t, func(config *Config) { config.Budget.PubSub = 1 << 20 })
	read := func(reader *testClient, count int) {
		for i := range count {
			reader.want(fmt.Sprint("get ", strings.Repeat("x", 50_000), i), "nil")
		}
	}
	stall := func() (reader, target *testClient) {
		reader, target = n.dial(), n.dial()
		reader.want("client tracking on redirect "+target.do("client", "id"), "OK")
		target.want("multi", "OK")
		return reader, target
	}
	largeReader, large := stall()
	smallReader, small := stall()
	read(largeReader, 15)
	read(smallReader, 10)
	large.wantEnd()
	small.want("discard", "OK")
	awaitCondition(t, "the release of all memory", func() bool {
		n.tracking.mu.Lock()
		defer n.tracking.mu.Unlock()
		return n.tracking.used == 0 && len(n.tracking.held) == 0
	})
}

func TestBroadcastFlushesInsteadOfExceedingTheTrackingMemory(t *testing.T) {
	n, _ := startTracked(t, func(config *Config) { config.Budget.PubSub = 64 << 10 })
	writer, client := n.dial(), n.dial()
	writer.want("set k 1", "OK")
	var record replication.Record
	awaitCondition(t, "the write-back", func() bool {
		record, _ = n.config.Store.Get("0/k")
		return record.Value != nil
	})
	client.want("hello 3", "[...", "client tracking on bcast", "OK", "multi", "OK")
	const changes = 5000
	for range changes {
		n.config.KeyEvents.Observe(replication.Transition{After: record})
	}
	client.want("discard", "OK")
	for i := 0; client.reply() != `["invalidate" nil]`; i++ {
		if i == changes/2 {
			t.Fatal("the client has received no flush")
		}
	}
}

func TestNoLoopSuppressesOnlyTheStateThatTheClientWrote(t *testing.T) {
	for _, mode := range []string{"", " bcast prefix k"} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster()
			server := c.newServer(t, nil)
			defer server.Close()
			c.Replica.SetObserver(server.config.KeyEvents)
			reader, target, other := dialPipe(t, server), dialPipe(t, server), dialPipe(t, server)
			reader.want("client tracking on noloop redirect "+target.listen()+mode, "OK")
			// The fake clock stands still between the steps of a case, so in a busy database one record combines their writes.
			for steps, isReported := range map[string]bool{
				"set k 1":                  false,
				"set k 1, get k":           false,
				"setex k 100 2":            false,
				"psetex k 100000 2":        false,
				"mset k 3 k 4":             false,
				"set k 5, incrby k 2":      false,
				"set k 6, del k":           false,
				"other set k 7, set k 8":   false,
				"other set k 9":            true,
				"set k 10, other set k 11": true,
				"set k 12, other set k 13, get k, other set k 12": true,
				"other set k 14, set k 14 nx":                     true,
			} {
				other.want("set busy 1", "OK")
				other.want("set busy 2", "OK")
				reader.do("get", "k")
				for step := range strings.SplitSeq(steps, ", ") {
					if line, isOther := strings.CutPrefix(step, "other "); isOther {
						other.want(line, "OK")
					} else {
						reader.want(step, "...")
					}
				}
				time.Sleep(time.Second)
				if isReported {
					target.wantInvalidations("k")
				}
				if got := target.do("ping"); got != `["pong" ""]` {
					t.Fatalf("%s%s: got %s", steps, mode, got)
				}
			}
		})
	}
}

func TestTrackingStaysWithinTheScope(t *testing.T) {
	var isRevoked atomic.Bool
	n, settle := startTracked(t, func(config *Config) {
		config.LookupToken = func(text string) token.Grant {
			if text == "reader" && isRevoked.Load() {
				return token.Grant{}
			}
			return map[string]token.Grant{
				"all": {Role: token.Admin}, "monitor": {Role: token.Monitor},
				"shop": {Role: token.Write, Prefix: "0/shop:"}, "reader": {Role: token.Read, Prefix: "0/shop:"},
			}[text]
		}
	})
	as := func(password string) *testClient {
		c := n.dial()
		c.want("auth "+password, "OK")
		return c
	}
	as("monitor").want("client tracking on bcast", "-NOPERM...")
	for _, other := range []*testClient{as("all"), as("monitor"), n.dial()} {
		other.want("ping", "...")
	}
	for _, session := range n.listSessions() {
		as("shop").want(fmt.Sprint("client tracking on redirect ", session.published.Load().ID), unknownTarget)
	}
	as("all").want("client tracking on redirect "+as("shop").do("client", "id"), unknownTarget)

	writer, reader, target := as("all"), as("reader"), as("shop")
	reader.want("client tracking on bcast redirect "+target.listen(), "OK")
	writer.want("select 1", "OK", "set shop:1 1", "OK", "select 0", "OK", "set secret 1", "OK")
	settle()
	writer.want("set shop:0 1", "OK")
	target.wantInvalidations("shop:0")
	isRevoked.Store(true)
	reader.send("ping")
	reader.wantEnd()
	target.wantInvalidations("nil")

	reader, target = as("shop"), as("shop")
	reader.want("client tracking on redirect "+target.do("client", "id"), "OK")
	target.want("auth monitor", "OK")
	target.wantEnd()
	reader.wantEnd()
}
