package redis

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// applicationTokens maps tokens to their grants. Each token is "token-" followed by its name.
var applicationTokens = map[string]token.Grant{
	"token-root":  {Role: token.Admin, Name: "root"},
	"token-batch": {Role: token.Write, Name: "batch"},
	"token-shop":  {Role: token.Write, Name: "shop", Prefix: "1/"},
	"token-view":  {Role: token.Read, Name: "view", Prefix: "1/"},
	"token-blog":  {Role: token.Write, Name: "blog", Prefix: "10/"},
	"token-prom":  {Role: token.Monitor, Name: "prom"},
}

func withApplicationTokens(c *Config) {
	c.LookupToken = func(text string) token.Grant { return applicationTokens[text] }
}

func (n *node) dialAs(name string) *testClient {
	n.t.Helper()
	c := n.dial()
	c.want("auth token-"+name, "OK")
	return c
}

// text sends an inline command and returns its reply, unquoted if it is a string.
func (c *testClient) text(line string) string {
	c.t.Helper()
	c.send(line)
	reply := c.reply()
	if unquoted, err := strconv.Unquote(reply); err == nil {
		return unquoted
	}
	return reply
}

// wantText fails unless the reply to a command contains each part, except for parts that start with "!".
func (c *testClient) wantText(line string, parts ...string) {
	c.t.Helper()
	got := c.text(line)
	for _, part := range parts {
		if text, isUnwanted := strings.CutPrefix(part, "!"); strings.Contains(got, text) == isUnwanted {
			c.t.Errorf("%s: want %q in\n%s", line, part, got)
		}
	}
}

func TestInfoCountsCommandsLookupsAndKeys(t *testing.T) {
	c := newCluster()
	n := c.start(t, nil)
	client := n.dial()
	client.want(
		"set a 1", "OK", "select 1", "OK", "set b 1 ex 100", "OK", "set c x", "OK",
		"get b", `"1"`, "mget b c none", `["1" "x" nil]`, "getex none", "nil", "incr c", "-ERR...", "nonsense", "-ERR...",
		"multi", "OK", "get none", "QUEUED", "exec", "[nil]",
		"readonly", "OK", "get b", `"1"`, "get none", "nil",
	)
	n.dial().want("ping", "PONG")
	c.settle(0) // INFO counts records
	c.settle(1)
	client.wantText("info", "total_commands_processed:16\r", "total_error_replies:2\r", "keyspace_hits:4\r", "keyspace_misses:4\r",
		"connected_clients:2\r", "total_connections_received:2\r", "db0:keys=1,expires=0\r", "db1:keys=2,expires=1\r", "used_memory_human:")
	client.wantText("info keyspace", "db1:", "!# Stats")

	var got []string
	for _, r := range n.Metrics.Applications.Databases(token.Grant{Role: token.Monitor}) {
		got = append(got, fmt.Sprint(r.Number, *r.Redis))
	}
	if want := "[0 {1 0} 1 {10 2}]"; fmt.Sprint(got) != want {
		t.Errorf("commands and errors by database: got %v, want %s", got, want)
	}
}

func TestConfigAdvertisesFewDatabasesButSelectAcceptsAll(t *testing.T) {
	client := newCluster().start(t, nil).dial()
	client.want("config get databases", `["databases" "100"]`, "select 9999", "OK", "config get databases", `["databases" "10000"]`)
}

func TestInfoAndClientListShowOnlyTheScope(t *testing.T) {
	c := newCluster()
	n := c.start(t, withApplicationTokens)
	root, shop, blog, monitor := n.dialAs("root"), n.dialAs("shop"), n.dialAs("blog"), n.dialAs("prom")
	n.dialAs("view")
	n.dial().want("ping", "PONG")
	root.want("set a 1", "OK")
	shop.want("set a 1", "OK")
	blog.want("set a 1", "OK", "multi", "OK", "get a", "QUEUED")
	for _, number := range []int{0, 1, 10} {
		c.settle(number) // INFO counts records
	}

	shop.wantText("info keyspace", "db1:keys=1,", "!db0", "!db10")
	shop.wantText("client list", "cmd=client|list user=shop", "user=view", "!user=blog", "!user=root", "!user=prom", "!user=(none)")
	shop.wantText("client list id 1 3", "!id=")
	for _, viewer := range []*testClient{root, monitor} {
		viewer.wantText("info keyspace", "db0:keys=1,", "db1:keys=1,", "db10:keys=1,")
		viewer.wantText("client list", "user=shop", "user=root", "user=prom", "cmd=ping user=(none)", "!token-")
		viewer.wantText("client list id 3", "flags=x db=10 ", " multi=1 ", "cmd=get user=blog", "!user=shop")
	}
	reports := n.Metrics.Applications.Tokens(applicationTokens["token-shop"])
	if len(reports) != 1 || reports[0].Redis != (metrics.Traffic{Requests: 5}) || reports[0].Usage.Keys != 1 {
		t.Errorf("got %+v, want only the five commands and the key of the shop", reports)
	}
}

// redis-py needs all these fields, and go-redis rejects any other.
func TestClientInfoHasTheFieldsOfRedis(t *testing.T) {
	const want = "id addr laddr fd name age idle flags db sub psub ssub multi qbuf qbuf-free argv-mem multi-mem rbs rbp " +
		"obl oll omem tot-mem events cmd user redir resp lib-name lib-ver\n"
	info := newCluster().start(t, nil).dial().text("client info")
	if got := regexp.MustCompile(`=\S*`).ReplaceAllString(info, ""); got != want || !strings.Contains(info, "flags=N db=0") {
		t.Errorf("got %s", info)
	}
}

func TestClientKillClosesOnlyConnectionsWithinScopeAndRole(t *testing.T) {
	n := newCluster().start(t, withApplicationTokens)
	root, batch, shop, blog, view, monitor := n.dialAs("root"), n.dialAs("batch"), n.dialAs("shop"), n.dialAs("blog"), n.dialAs("view"), n.dialAs("prom")
	monitor.want("client kill id 3", "-NOPERM...")
	view.want("client kill id 3", "-NOPERM...")
	batch.want("client kill user root", "0", "client kill id", "-ERR No such client", "client kill id x", "-ERR client-id...",
		"client kill type x", "-ERR Unknown client type...", "client kill id 3 user", "-ERR syntax error", "client kill maxage 1000", "0")
	shop.want("client kill id 1 2 4 6", "0", "client kill "+blog.LocalAddr().String(), "-ERR No such client", "client kill type normal", "1")
	view.wantEnd()
	root.wantText("client list", "!user=view")
	batch.want("client kill "+blog.LocalAddr().String(), "OK")
	blog.wantEnd()
	shop.send("client kill user shop skipme no", "set late 1")
	if got := shop.reply(); got != "1" {
		t.Errorf("killing itself: got %s, want 1", got)
	}
	shop.wantEnd()
	root.want("get 1/late", "nil")
	monitor.want("ping", "PONG")
}

func TestClientKillEndsAWait(t *testing.T) {
	n := newCluster().start(t, nil)
	waiter, operator := n.dial(), n.dial()
	waiter.want("set a 1", "OK")
	waiter.send("wait 9 0")
	for !strings.Contains(operator.text("info clients"), "blocked_clients:1") { // until the connection's deadline
		time.Sleep(time.Millisecond)
	}
	operator.wantText("client list id 1", "cmd=wait")
	operator.want("client kill id 1", "1")
	for !strings.Contains(operator.text("info clients"), "connected_clients:1\r\nblocked_clients:0") {
		time.Sleep(time.Millisecond)
	}
}

func TestSlowLogRecordsTheSlowCommandOfAPipeline(t *testing.T) {
	client := newCluster().start(t, nil).dial()
	const slow = `eval "local start = os.clock() while os.clock() - start < 0.021 do end" 0`
	client.want("client setname app", "OK", "get before", "nil", slow, "nil", "get after", "nil")
	entry := regexp.MustCompile(`\[\d+ \d{10} (\d+) \["eval" "local[^"]*" "0"\] "` + client.LocalAddr().String() + `" "app"\]`)
	got := client.text("slowlog get")
	if match := entry.FindStringSubmatch(got); match == nil || len(match[1]) < len("20000") {
		t.Errorf("got %s, want EVAL with at least 20,000 microseconds", got)
	}
	client.want("config set slowlog-log-slower-than -1", "OK", "slowlog reset", "OK", slow, "nil", "slowlog len", "0", "slowlog get", "[]")
}

func TestSlowLogLimitsItsEntries(t *testing.T) {
	client := newCluster().start(t, nil).dial()
	client.want("config set slowlog-log-slower-than 0 slowlog-max-len 20", "OK", "config get slowlog*", `["slowlog-log-slower-than" "0" "slowlog-max-len" "20"]`)
	client.want("config set slowlog-max-len 5 slowlog-log-slower-than x", "-ERR CONFIG SET failed...", "config set slowlog-max-len 99999", "-ERR CONFIG SET failed...",
		"config set maxmemory 1", "-ERR only CONFIG GET...", "slowlog get -2", "-ERR count...", "slowlog x", "-ERR unknown subcommand...",
		"latency latest", "[]", "latency histogram get", "[]", "latency x", "-ERR unknown subcommand...")
	client.want("set a "+strings.Repeat("v", 130), "OK")
	client.wantText("slowlog get 1", strings.Repeat("v", 128)+`... (2 more bytes)"`)
	client.want("exists"+strings.Repeat(" k", 40), "0")
	client.wantText("slowlog get 1", `"k" "... (10 more arguments)"]`)
	client.want("client setname "+strings.Repeat("n", 1000), "OK", "ping", "PONG")
	client.wantText("slowlog get 1", `"`+strings.Repeat("n", 128)+`"]`)
	client.want("client setname app", "OK")
	for range 20 {
		client.want("ping", "PONG")
	}
	client.want("slowlog len", "20")
	if all, ten := client.text("slowlog get -1"), client.text("slowlog get"); strings.Count(all, ":") != 20 || strings.Count(ten, ":") != 10 {
		t.Errorf("got %s and %s, want 20 and 10 entries", all, ten)
	}
}

func TestSlowLogRespectsScopesAndHidesTokens(t *testing.T) {
	n := newCluster().start(t, withApplicationTokens)
	root := n.dialAs("root")
	n.dialAs("batch").want("config set slowlog-log-slower-than 0", "-NOPERM...")
	root.want("config set slowlog-log-slower-than 0", "OK", "set root-key root-value", "OK")
	shop, blog, monitor := n.dialAs("shop"), n.dialAs("blog"), n.dialAs("prom")
	shop.want("set shop-key shop-value", "OK", "hello 2 auth default token-shop", "[...")
	blog.want("set blog-key blog-value", "OK")
	n.dialAs("blog").want("multi", "OK", "set blog-queued 1", "QUEUED", "exec", "[OK]", "auth token-shop", "OK")
	n.dialAs("root").want("get root-pipelined", "nil", "auth token-shop", "OK")
	root.want("config set requirepass token-root", "-ERR...", "sentinel set snakes auth-pass token-root", "-ERR...")

	root.wantText("slowlog get -1", "root-value", "shop-value", "blog-value", "!token-")
	shop.wantText("slowlog get -1", "shop-value", "!blog-", "!root-", "!token-")
	monitor.wantText("slowlog get -1", `["set" "(redacted)"]`, "!shop-", "!blog-", "!root-", "!token-")
	monitor.want("slowlog reset", "-NOPERM...")
	shop.want("slowlog reset", "OK")
	root.wantText("slowlog get -1", "!shop-value", "blog-value")
}

func TestAReadTokenCannotDisturbOtherClients(t *testing.T) {
	grants := map[string]token.Grant{"token-reader": {Role: token.Read}, "token-writer": {Role: token.Write}}
	n := newCluster().start(t, func(c *Config) {
		c.LookupToken = func(text string) token.Grant { return grants[text] }
	})
	reader := n.dialAs("reader")
	hash := reader.text("script load return(7)")
	for _, command := range []string{
		"script flush", "script flush async", "client kill type normal", "slowlog reset",
		"config set slowlog-max-len 0", "publish news text", "flushall",
	} {
		reader.want(command, "-NOPERM...")
	}
	n.dialAs("writer").want("evalsha "+hash+" 0", "7", "script flush", "OK", "evalsha "+hash+" 0", "-NOSCRIPT...")
}

// lockedBuffer is a log destination that a test may read while the server writes.
type lockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// take returns and removes the text.
func (b *lockedBuffer) take() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.text.Reset()
	return b.text.String()
}

func TestFailedCommandsAreLoggedWithoutKeysOrValues(t *testing.T) {
	var output lockedBuffer
	c, log := newCluster(), hclog.New(&hclog.LoggerOptions{Output: &output})
	shop := c.start(t, func(c *Config) { withApplicationTokens(c); c.Log, c.EventLog = log, log }).dialAs("shop")
	wantLog := func(parts ...string) {
		t.Helper()
		got := output.take()
		for _, part := range parts {
			if text, isUnwanted := strings.CutPrefix(part, "!"); strings.Contains(got, text) == isUnwanted {
				t.Errorf("want %q in the log:\n%s", part, got)
			}
		}
	}
	shop.want("set the-key the-value", "OK", "incr the-key", "-ERR...")
	wantLog("!command=incr")
	shop.want("flushdb", "OK")
	wantLog("many keys deleted", "db=1", "token=shop")

	c.failWith(replication.ErrNotReady)
	shop.want("set the-key the-value", "-TRYAGAIN...")
	wantLog("[WARN]", "command=set", "db=1", "token=shop", `error="TRYAGAIN `, "!the-key", "!the-value", "!token-shop")
	c.setFails(nil)

	log.SetLevel(hclog.Debug)
	shop.want("set the-key the-value", "OK", "nonsense the-value", "-ERR...", "auth token-shop", "OK")
	wantLog("command=set", `key="the-key"`, "!the-value", "!token-shop")
}

// newIdleSession returns a session that no goroutine serves.
func newIdleSession(n *node) *session {
	return newSession(n.Server, &clientconn.Conn{Conn: n.dial().Conn}, 0)
}

func TestSlowCommandsAreLoggedAtALimitedRate(t *testing.T) {
	var output lockedBuffer
	s := newIdleSession(newCluster().start(t, func(c *Config) { c.Log = hclog.New(&hclog.LoggerOptions{Output: &output}) }))
	for _, name := range []string{"wait", "get"} {
		c := &call{name: name, view: s.view}
		c.Args = [][]byte{[]byte(name), []byte("the-key")}
		c.Command, _ = command.Find(c.Args[0])
		c.Trace.Took = 2 * time.Second
		if isTimed(c.Command) {
			c.Trace.Ran = c.Trace.Took
		}
		for range 1000 {
			s.account(c, resp.OK)
		}
	}
	logged := output.take()
	if lines := strings.Count(logged, "command=get duration=2s"); lines == 0 || lines > 500 || strings.Contains(logged, "wait") {
		t.Errorf("want some warnings for GET and none for WAIT, got\n%s", logged)
	}
	if got := len(s.server.slowLog.Entries(s.client.Grant)); got != maxSlowPerBatch {
		t.Errorf("one pipeline left %d entries in the slow log, want %d", got, maxSlowPerBatch)
	}
}

func TestAccountingAllocatesNothing(t *testing.T) {
	s := newIdleSession(newCluster().start(t, nil))
	c := &call{name: "get"}
	c.Args = [][]byte{[]byte("get"), []byte("a")}
	c.Command, _ = command.Find(c.Args[0])
	allocations := testing.AllocsPerRun(1000, func() {
		s.presence.noteCommand(c.Command)
		s.account(c, resp.OK)
		s.flushTally()
		s.publish()
	})
	if allocations > 0 {
		t.Errorf("got %v allocations per command, want none", allocations)
	}
}
