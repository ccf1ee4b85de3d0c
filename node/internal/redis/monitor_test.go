package redis

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/token"
)

var monitorPrefix = regexp.MustCompile(`^\d{10}\.\d{6} \[(\d+) 127\.0\.0\.1:\d+\]`)

// wantLines reads lines of MONITOR. Each wanted line is a database and the arguments.
func (c *testClient) wantLines(lines ...string) {
	c.t.Helper()
	for _, want := range lines {
		if got := monitorPrefix.ReplaceAllString(c.reply(), "$1"); got != want {
			c.t.Fatalf("MONITOR: got %s, want %s", got, want)
		}
	}
}

// awaitText repeats a command until its reply contains text. The deadline of the connection ends the wait.
func (c *testClient) awaitText(line, text string) {
	c.t.Helper()
	for !strings.Contains(c.text(line), text) {
		time.Sleep(time.Millisecond)
	}
}

func TestMonitorShowsExecutedCommandsInOrder(t *testing.T) {
	n := newCluster().start(t, nil)
	reader, client := n.dial(), n.dial()
	reader.want("monitor", "OK", "monitor", "OK")
	client.want("select 2", "OK", `set k "a\r\n+\"\\\xff"`, "OK", "get", "-ERR...", "multi", "OK", "del k", "QUEUED",
		"discard", "OK", "multi", "OK", "incr n", "QUEUED", "exec", "[1]", "sunionstore to from", "0")
	client.want("readonly", "OK")
	client.want("get n", `"1"`)
	reader.wantLines(`0 "select" "2"`, `2 "set" "k" "a\r\n+\"\\\xff"`, `2 "multi"`, `2 "discard"`,
		`2 "multi"`, `2 "incr" "n"`, `2 "exec"`, `2 "sunionstore" "to" "from"`, `2 "readonly"`, `2 "get" "n"`)

	client.wantText("client list id 1", "flags=O ")
	reader.wantLines(`2 "client" "list" "id" "1"`)
	reader.want("reset", "RESET")
	client.want("ping", "PONG", "multi", "OK", "monitor", "-ERR Command not allowed inside a transaction")
	reader.want("echo next", `"next"`)
	if len(n.monitors.list()) > 0 {
		t.Error("commands are still formatted for a monitor after RESET")
	}
}

func TestMonitorRespectsScopesAndHidesTokens(t *testing.T) {
	n := newCluster().start(t, withApplicationTokens)
	root, shop, blog, all, scoped := n.dialAs("root"), n.dialAs("shop"), n.dialAs("blog"), n.dialAs("root"), n.dialAs("view")
	n.dial().want("monitor", "-NOAUTH...")
	n.dialAs("prom").want("monitor", "-NOPERM...")
	scoped.want("monitor", "OK")
	all.want("monitor", "OK")

	root.want("set a root", "OK", "config set requirepass token-root", "-ERR...")
	blog.want("set a blog", "OK")
	shop.want("hello 2 auth default token-shop", "[...", "set a shop", "OK")
	shop.want("multi", "OK", "auth token-blog", "QUEUED", "set a queued", "QUEUED", "exec", "-CROSSSLOT...", "auth token-shop", "OK")
	shop.want("ping", "PONG")
	scoped.wantLines(`1 "hello" "(redacted)"`, `1 "set" "a" "shop"`, `1 "multi"`, `1 "exec"`, `1 "auth" "(redacted)"`, `1 "ping"`)
	all.wantLines(`0 "set" "a" "root"`, `0 "config" "(redacted)"`, `10 "set" "a" "blog"`, `1 "hello" "(redacted)"`)
}

func TestMonitorEndsWhenItsTokenChanges(t *testing.T) {
	for _, next := range []token.Grant{{}, {Role: token.Monitor}, {Role: token.Read, Prefix: "public/"}} {
		var grant atomic.Pointer[token.Grant]
		grant.Store(&token.Grant{Role: token.Read})
		n := newCluster().start(t, func(c *Config) {
			c.LookupToken = func(text string) token.Grant {
				if text == "token-reader" {
					return *grant.Load()
				}
				return applicationTokens[text]
			}
		})
		root, reader := n.dialAs("root"), n.dialAs("reader")
		reader.want("monitor", "OK")
		grant.Store(&next)
		root.want("set secret 1", "OK")
		reader.wantEnd()
	}
}

func TestMonitorThatDoesNotReadIsDisconnected(t *testing.T) {
	n := newCluster().start(t, nil)
	reader, client := n.dial(), n.dial()
	reader.want("monitor", "OK")
	line := "exists " + strings.Repeat("k", maxMonitorLine)
	for len(n.monitors.list()) > 0 { // the deadline of the connection ends the loop
		client.want(line, "0")
	}
	client.awaitText("info clients", "connected_clients:1\r")
	if held := n.ReservedBytes(); held != 0 {
		t.Errorf("%d bytes are still reserved", held)
	}
}

func TestMonitorTruncatesLongCommands(t *testing.T) {
	args := [][]byte{[]byte("mset"), make([]byte, 1<<20), []byte("a"), []byte("b")}
	line := string(monitorLine(time.Now(), &command.Client{}, args))
	if len(line) > maxMonitorLine+100 || !strings.HasSuffix(line, ` more bytes)" "... (2 more arguments)"`+"\r\n") {
		t.Errorf("got %d bytes that end with %q", len(line), line[len(line)-60:])
	}
}

func TestUnusedMonitorAllocatesNothing(t *testing.T) {
	s := newIdleSession(newCluster().start(t, nil))
	args := [][]byte{[]byte("get"), []byte("a")}
	cmd, _ := command.Find(args[0])
	if allocations := testing.AllocsPerRun(100, func() { s.showToMonitors(cmd, args) }); allocations > 0 {
		t.Errorf("got %v allocations per command, want none", allocations)
	}
}

func TestInfoCountsByCommandAndByErrorCode(t *testing.T) {
	client := newCluster().start(t, nil).dial()
	client.want("set a x", "OK", "incr n", "1", "incr a", "-ERR...", "incr", "-ERR...", "llen a", "-WRONGTYPE...", "nonsense", "-ERR...",
		`eval "return {err='no code:here'}" 0`, "-no code:here")
	stats := client.text("info commandstats")
	if !regexp.MustCompile(`cmdstat_incr:calls=2,usec=\d+,usec_per_call=\d+\.\d\d,rejected_calls=1,failed_calls=1\r`).MatchString(stats) {
		t.Errorf("got %s", stats)
	}
	client.wantText("info all", "cmdstat_set:calls=1,", "!cmdstat_get", "!nonsense", "!cmdstat_other")
	client.wantText("info", "!cmdstat_", "errorstat_ERR:count=3\r", "errorstat_WRONGTYPE:count=1\r", "errorstat_OTHER:count=1\r")

	for i := range 200 {
		client.want(fmt.Sprintf(`eval "return {err=ARGV[1]}" 0 CODE%d`, i), "-CODE...")
	}
	if codes := strings.Count(client.text("info errorstats"), "errorstat_"); codes != 128 {
		t.Errorf("got %d error codes, want the limit of 128", codes)
	}
}

func TestInfoCountsTheBytesOfOpenAndClosedConnections(t *testing.T) {
	t.Parallel()
	n := newCluster().start(t, nil)
	client, operator := n.dial(), n.dial()
	const size = 50_000
	client.want("set a "+strings.Repeat("v", size), "OK", "get a", `"vvv...`, "get a", `"vvv...`)
	check := func() {
		t.Helper()
		stats := n.stats()
		if stats.Received/size != 1 || stats.Sent/size != 2 {
			t.Errorf("got %d bytes in and %d out, want about %d and %d", stats.Received, stats.Sent, size, 2*size)
		}
	}
	client.want("ping", "PONG") // the earlier replies have been counted now
	check()
	client.want("quit", "OK")
	for n.stats().Clients > 1 {
		time.Sleep(time.Millisecond)
	}
	check()
	operator.wantText("info stats", "total_net_input_bytes:"+strconv.Itoa(size/1000), "total_net_output_bytes:100")
}

func TestClientListFlagsAWaitingClient(t *testing.T) {
	n := newCluster().start(t, nil)
	waiter, operator := n.dial(), n.dial()
	waiter.want("set a 1", "OK")
	waiter.send("wait 9 0")
	operator.awaitText("client list id 1", "flags=b ")
	operator.want("client kill id 1", "1")
}

func TestSlowLogOmitsTheWaitForACommit(t *testing.T) {
	const commitTime = 300 * time.Millisecond
	c := newCluster()
	client := c.start(t, nil).dial()
	c.beforeNextCommit(func() { time.Sleep(commitTime) })
	client.want("config set slowlog-log-slower-than "+strconv.FormatInt(commitTime.Microseconds(), 10), "OK")
	client.want("incr busy", "1", "slowlog len", "0")
}
