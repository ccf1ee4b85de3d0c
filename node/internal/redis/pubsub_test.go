package redis

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// newHub returns the hub of node a, whose peers never respond.
func newHub(t testing.TB, view func() *pubsub.View) *pubsub.Hub {
	fail := func(context.Context, string, []byte) ([]byte, error) { return nil, io.EOF }
	hub := pubsub.New(pubsub.Config{
		Self: "a", Origin: 1, View: view, SendBatch: fail, SendQuery: fail, Monitor: healthyMonitor{},
		Compile: CompilePattern, MaxPayload: 1 << 20, Memory: 32 << 20, Log: hclog.NewNullLogger(),
	})
	t.Cleanup(hub.Close)
	return hub
}

// healthyMonitor finds no member slow.
type healthyMonitor struct{}

func (healthyMonitor) Ping()                        {}
func (healthyMonitor) Pace(string) replication.Pace { return replication.Pace{} }
func (healthyMonitor) IsIsolated() bool             { return false }

var loneView = &pubsub.View{Rosters: [][]string{{"a"}}}

func newLoneHub(t testing.TB) *pubsub.Hub { return newHub(t, func() *pubsub.View { return loneView }) }

// subscribe returns a client that has subscribed to one channel.
func (n *node) subscribe(channel string) *testClient {
	c := n.dial()
	c.want("subscribe "+channel, fmt.Sprintf(`["subscribe" %q 1]`, channel))
	return c
}

// wantMessages fails unless exactly these messages of a channel have arrived.
func (c *testClient) wantMessages(channel string, payloads ...string) {
	c.t.Helper()
	for _, payload := range payloads {
		c.wantReplies(fmt.Sprintf(`["message" %q %q]`, channel, payload))
	}
	// UNSUBSCRIBE sends all waiting messages before its reply.
	c.want("unsubscribe none", `["unsubscribe" "none" 1]`)
}

func TestChannelsPatternsAndShardsAreSeparate(t *testing.T) {
	n := newCluster().start(t, nil)
	for _, protocol := range []string{"2", "3"} {
		sub := n.dial()
		sub.want("hello "+protocol, "[...", "select 3", "OK",
			"subscribe a", `["subscribe" "a" 1]`, "psubscribe a?", `["psubscribe" "a?" 2]`,
			"ssubscribe ab", `["ssubscribe" "ab" 1]`, "subscribe a", `["subscribe" "a" 2]`)
		pub := n.dial()
		pub.want("publish a 1", "1", "publish ab 2", "1", "spublish ab 3", "1", "spublish a 4", "0", "publish abc 5", "0",
			"pubsub channels", `["a"]`, "pubsub channels b*", "[]", "pubsub shardchannels", `["ab"]`, "pubsub numpat", "1",
			"pubsub numsub a ab", `["a" 1 "ab" 0]`, "pubsub shardnumsub a ab", `["a" 0 "ab" 1]`, "pubsub numsub", "[]",
			"pubsub numpat x", "-ERR wrong number...", "pubsub other", "-ERR unknown subcommand...")
		if kind, _ := sub.in.Peek(1); (string(kind) == ">") != (protocol == "3") {
			t.Errorf("a message of RESP%s starts with %q", protocol, kind)
		}
		sub.wantReplies(`["message" "a" "1"]`, `["pmessage" "a?" "ab" "2"]`, `["smessage" "ab" "3"]`)
		pub.send("client list type pubsub")
		if got := pub.reply(); !strings.Contains(got, "sub=1 psub=1 ssub=1") {
			t.Errorf("CLIENT LIST: got %s", got)
		}
		if protocol == "2" {
			sub.want("publish a x", "-ERR Can't execute 'publish'...", "pubsub numpat", "-ERR Can't execute...")
		}
		sub.want("unsubscribe", `["unsubscribe" "a" 1]`, "sunsubscribe", `["sunsubscribe" "ab" 0]`,
			"sunsubscribe", `["sunsubscribe" nil 0]`, "reset", "RESET", "get k", "nil", "publish ab x", "0")
	}
}

func TestMessagesOfAnySizeArriveInOrder(t *testing.T) {
	n := newCluster().start(t, nil)
	sub := n.subscribe("a")
	pub := n.dial()
	var payloads []string
	for _, size := range []int{0, 1, 16 << 10, 16<<10 + 1, 1 << 20, 2} {
		payload := strings.Repeat("x", size)
		payloads = append(payloads, payload)
		pub.send("*3", "$7", "publish", "$1", "a", fmt.Sprint("$", size), payload)
		pub.wantReplies("1")
	}
	sub.wantMessages("a", payloads...)
	long := strings.Repeat("x", pubsub.MaxChannel+1)
	pub.want("publish "+long+" x", "-TOOLARGE...", "subscribe b "+long, "-TOOLARGE...",
		"psubscribe "+long[:pubsub.MaxPattern+1], "-TOOLARGE...", "get k", "nil")
}

func TestOneConnectionCanHaveManySubscriptions(t *testing.T) {
	const count = 100_000
	n := newCluster().start(t, nil)
	sub := n.dial()
	lines := []string{fmt.Sprint("*", count+1), "$9", "subscribe"}
	for i := range count {
		lines = append(lines, "$6", fmt.Sprintf("%06d", i))
	}
	sub.send(lines...)
	for range count - 1 {
		sub.skip()
	}
	sub.wantReplies(`["subscribe" "099999" 100000]`)
	n.dial().want("publish 054321 x", "1")
	sub.wantReplies(`["message" "054321" "x"]`)
}

func TestTransactionsAndScriptsPublishOnceAfterTheCommit(t *testing.T) {
	c := newCluster()
	n := c.start(t, nil)
	sub := n.subscribe("c")
	hub := n.config.PubSub
	var published atomic.Uint64
	var isPending atomic.Bool // no commit has followed the latest commands
	c.setFails(func(op string) error {
		if op == opCommit && isPending.Swap(false) && hub.Stats().Published != published.Load() {
			t.Error("a message was sent before the commit")
		}
		return nil
	})
	pub := n.dial()
	for _, steps := range [][]string{
		{"set k 1", "OK", "publish c pipeline", "1"},
		{"watch k", "OK", "multi", "OK", "publish c multi", "QUEUED", "incr k", "QUEUED", "exec", "[1 2]"},
		{`eval "local n = redis.call('publish', 'c', 'script') redis.call('incr', 'k') return n" 0`, "1"},
		{`eval "redis.call('incr', 'k') redis.call('publish', 'c', 'several') redis.call('incr', 'l')" 0`, "nil"},
		{`eval "redis.call('incr', 'k') redis.call('publish', 'c', 'returned') return {err='NO'}" 0`, "-NO"},
		{`eval "redis.call('incr', 'k') redis.call('publish', 'c', 'failed') error('x')" 0`, "-ERR..."},
		{
			"multi", "OK", `eval "redis.call('incr', 'k') redis.call('publish', 'c', 'first')" 0`, "QUEUED",
			"publish c second", "QUEUED", "exec", "[nil 1]",
		},
	} {
		isPending.Store(true)
		pub.want(steps...)
		published.Store(hub.Stats().Published)
	}
	pub.want(`eval "return redis.call('publish', 'c', 'keyless')" 0`, "1")
	pub.want(`eval_ro "redis.call('publish', 'c', 'read-only')" 0`, "-ERR Write commands...")
	pub.want("multi", "OK", "publish c discarded", "QUEUED", "discard", "OK")
	sub.wantMessages("c", "pipeline", "multi", "script", "several", "returned", "failed", "first", "second", "keyless")
}

func TestNoMessageFollowsAFailedCommit(t *testing.T) {
	c := newCluster()
	n := c.start(t, nil)
	sub := n.subscribe("c")
	pub := n.dial()
	const script = `eval "redis.call('incr', 'k') redis.call('publish', 'c', 'script')" 0`
	pub.want("watch k", "OK", "incr k", "1", "multi", "OK", script, "QUEUED", "publish c x", "QUEUED", "exec", "nil")
	c.failWith(replication.ErrNotReady)
	pub.want("multi", "OK", "incr k", "QUEUED", "publish c multi", "QUEUED", "exec", "-...")
	pub.want(script, "-...")
	c.failWith(&replication.QuorumError{Need: 2, Alive: 1, Known: 3, Written: replication.WrittenUnknown})
	pub.want("set k 1", "-ERR...", "publish c pipeline", unserved+"the message was not published...")
	pub.want("publish c later", "1")
	sub.wantMessages("c", "later")
}

func TestPubSubWithoutAMajority(t *testing.T) {
	t.Parallel()
	var view atomic.Pointer[pubsub.View]
	view.Store(loneView)
	n := newCluster().start(t, func(config *Config) { config.PubSub = newHub(t, view.Load) })
	sub := n.subscribe("c")
	rosters := [][]string{{"a", "b", "c"}}
	view.Store(&pubsub.View{Rosters: rosters})
	sub.wantEnd()
	pub := n.dial()
	pub.want("publish c x", "-TRYAGAIN This node cannot reach a majority...")
	pub.want(`eval "redis.call('incr', 'k') redis.call('publish', 'c', 'x')" 0`, unserved+"this script or other commands...")
	pub.want("get k", `"1"`) // only pub/sub lacks its majority
	late := n.dial()
	late.send("subscribe c") // an error reply would make ioredis exit
	late.wantEnd()

	view.Store(&pubsub.View{Rosters: rosters, Peers: []string{"b"}})
	pub.want("publish c x", unserved+"A majority of the members did not acknowledge...")
	pub.want(`eval "redis.call('incr', 'k') redis.call('publish', 'c', 'x')" 0`, unserved+"the script has run, but...")
}

func TestScopesHaveSeparateChannels(t *testing.T) {
	var isRevoked atomic.Bool
	n := newCluster().start(t, func(config *Config) {
		config.LookupToken = func(text string) token.Grant {
			if text == "reader" && isRevoked.Load() {
				return token.Grant{}
			}
			return map[string]token.Grant{
				"all": {Role: token.Admin}, "one": {Role: token.Write, Prefix: "1/"}, "two": {Role: token.Write, Prefix: "2/"},
				"reader": {Role: token.Read, Prefix: "1/"}, "monitor": {Role: token.Monitor},
			}[text]
		}
	})
	as := func(password string) *testClient {
		c := n.dial()
		c.want("auth "+password, "OK")
		return c
	}
	reader := as("reader")
	reader.want("publish c x", "-NOPERM...", "subscribe c", `["subscribe" "c" 1]`)
	as("monitor").want("subscribe c", "-NOPERM...", "psubscribe c*", "-NOPERM...", "pubsub channels", "-NOPERM...")
	for _, other := range []string{"all", "two"} {
		as(other).want("publish c foreign", "0", "pubsub channels", "[]", "pubsub numsub c", `["c" 0]`,
			`eval "return redis.call('publish', 'c', 'foreign')" 0`, "0")
	}
	as("two").want("multi", "OK", "publish c foreign", "QUEUED", "auth one", "QUEUED", "exec", "-CROSSSLOT...")
	as("one").want("publish c own", "1", "pubsub channels", `["c"]`)
	reader.wantMessages("c", "own")

	switching := as("one")
	switching.want("hello 3", "[...", "subscribe d", `["subscribe" "d" 1]`, "auth two", "OK")
	switching.wantEnd()
	isRevoked.Store(true)
	as("one").want("publish c secret", "1")
	reader.wantEnd()
}

func TestSentinelClientsReceiveNoApplicationTraffic(t *testing.T) {
	n, _ := startSentinel(t, newCluster(), nil)
	const confirmed = `["psubscribe" "*" 1]`
	asked, lettuce, plain := n.dial(), n.dial(), n.dial()
	asked.want(askMaster, addressA, "psubscribe *", confirmed)
	lettuce.want("client setinfo lib-name Lettuce", "OK", "psubscribe *", confirmed)
	// StackExchange.Redis sends SENTINEL on its data connections too.
	plain.want("client setinfo lib-name SE.Redis", "OK", "sentinel masters", "[...", "psubscribe *", confirmed)
	n.dial().want("publish +4930123 x", "1", "publish +switch-master x", "-NOPERM...", "publish -sdown x", "-NOPERM...",
		"multi", "OK", "subscribe +sdown", "-ERR Command not allowed inside a transaction", "exec", "-EXECABORT...")
	plain.wantReplies(`["pmessage" "*" "+4930123" "x"]`)
	n.EndConnections()
	plain.wantEnd()
	asked.want("ping", `["pong" ""]`)
	lettuce.want("ping", `["pong" ""]`)
}

func TestPatternsReceiveWhatTheConnectionIsFor(t *testing.T) {
	const lettuce, ioredis = "client setinfo lib-name Lettuce,", "client setinfo lib-name ioredis,"
	for commands, want := range map[string]struct{ events, messages bool }{
		"psubscribe *":                                      {false, true},
		ioredis + "psubscribe *":                            {false, true},
		ioredis + "psubscribe *-*":                          {false, true},
		ioredis + "psubscribe [-+]sdown":                    {true, false},
		ioredis + "auth snakes-sentinel x,psubscribe *":     {true, false},
		lettuce + "psubscribe *":                            {true, false},
		lettuce + "psubscribe **":                           {false, true},
		lettuce + "select 1,psubscribe *":                   {false, true},
		lettuce + "hello 3 auth snakes-data x,psubscribe *": {false, true},
		"hello 3,psubscribe *":                              {true, true},
	} {
		t.Run(commands, func(t *testing.T) {
			n, _ := startSentinel(t, newCluster(), nil)
			client := n.dial()
			for command := range strings.SplitSeq(commands, ",") {
				client.want(command, "...")
			}
			if got := len(n.watcher.next()) > 0; got != want.events {
				t.Errorf("receives Sentinel events: got %v, want %v", got, want.events)
			}
			n.dial().want("publish a-b x", map[bool]string{false: "0", true: "1"}[want.messages])
		})
	}
}

func TestClientReplyDoesNotSuppressSubscriptions(t *testing.T) {
	n := newCluster().start(t, nil)
	client := n.dial()
	client.send("client reply skip")
	client.want("subscribe a", `["subscribe" "a" 1]`, "ping", `["pong" ""]`, "unsubscribe", `["unsubscribe" "a" 0]`)
	client.send("client reply off")
	client.want("subscribe a", `["subscribe" "a" 1]`)
	n.dial().want("publish a x", "1")
	client.wantReplies(`["message" "a" "x"]`)
}

func TestSlowSubscriberIsDisconnected(t *testing.T) {
	n := newCluster().start(t, nil)
	slow, fast := n.subscribe("c"), n.subscribe("c")
	hub := n.config.PubSub
	message := pubsub.Message{Channel: "c", Payload: make([]byte, 1<<20)}
	for i := 0; hub.Stats().Disconnects[pubsub.Slow] == 0; i++ {
		if _, err := hub.Publish(message); err != nil || i == 200 {
			t.Fatalf("the slow subscriber is still connected after %d messages: %v", i, err)
		}
		if got := fast.skip(); got != "[$7 $1 $1048576]" {
			t.Fatalf("got %s", got)
		}
	}
	fast.wantMessages("c")
	if stats := hub.Stats(); stats.BacklogBytes != 0 || stats.Subscribers != 1 {
		t.Errorf("got %+v, want one subscriber and no backlog", stats)
	}
	_ = slow.SetDeadline(time.Now().Add(20 * time.Second))
	if _, err := io.Copy(io.Discard, slow.in); err != nil {
		t.Errorf("the slow subscriber was not disconnected: %v", err)
	}
}
