package redis

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/wire"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/seed"
)

func TestPipelineRepliesMatchSequentialExecution(t *testing.T) {
	t.Parallel()
	commands := []string{
		"get K", "get K", "set K V", "set K V EXAT 9000000000", "set K V NX", "set K V XX GET", "set K V EX no", "incr K", "append K V", "del K", "getdel K",
		"strlen K", "exists K K J", "mget K J K", "del J K", "mset K V J V", "msetnx K V", "expireat K 9000000001", "expiretime K", "persist K", "getex K PXAT 9000000002000", "echo V",
	}
	slow := newCluster().start(t, nil).dial()
	fast := newCluster().start(t, nil).dial()
	for seed := range seed.Series(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		var sent []string
		for range 1 + random.IntN(120) {
			line := commands[random.IntN(len(commands))]
			for _, of := range []struct{ name, values string }{{"K", "abcd"}, {"J", "abcd"}, {"V", "123x"}} {
				line = strings.ReplaceAll(line, of.name, string(of.values[random.IntN(4)]))
			}
			sent = append(sent, line)
		}
		fast.send(sent...)
		for i, line := range sent {
			slow.send(line)
			if want, got := slow.reply(), fast.reply(); got != want {
				t.Fatalf("seed %d: %s, number %d of %q: got %s, want %s", seed, line, i, sent, got, want)
			}
		}
	}
}

func TestErrorCodeSaysWhetherToRetry(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	quorum := func(written replication.Written) error {
		return &replication.QuorumError{Op: "put", Need: 2, Alive: 1, Known: 3, Written: written}
	}
	for _, row := range []struct {
		sent string
		err  error
		want string
	}{
		{"set a 1", quorum(replication.WrittenNo), "-TRYAGAIN "},
		{"set a 1", quorum(replication.WrittenUnknown), "-ERR "},
		{"incr a", quorum(replication.WrittenUnknown), "-ERR "},
		{"incr a", replication.ErrClusterTimeUnknown, "-TRYAGAIN "},
		{"get a", quorum(replication.WrittenNo), "-TRYAGAIN "},
		{"get a", replication.ErrClusterTimeUnknown, "-TRYAGAIN This node cannot determine"},
		{"get a", replication.ErrNotReady, "-TRYAGAIN "},
		{"incr a", errors.New("open /data/key: no"), "-ERR "},
		{"incr a", replication.ErrClosed, "-LOADING "},
		{"incr a", &replication.QuorumError{Need: 2, Alive: 1, Known: 3, Written: replication.WrittenUnknown, Err: replication.ErrClosed}, "-ERR "},
		{"mset a 1 c 2", replication.ErrClosed, "-LOADING "},
		{"scan 0", replication.ErrNotReady, "-TRYAGAIN"},
		{"del a b", quorum(replication.WrittenNo), "-TRYAGAIN"},
		{"mset a 1 c 2", quorum(replication.WrittenNo), "-TRYAGAIN "},
		{"mget a c", quorum(replication.WrittenNo), "-TRYAGAIN"},
	} {
		c.failWith(row.err)
		client.send(row.sent)
		got := client.reply()
		cause, _, _ := strings.Cut(errreply.Describe(row.err), ". ") // reads omit what concerns writes
		if !strings.HasPrefix(got, row.want) || !strings.Contains(got, cause) || strings.Contains(got, "?w=") || strings.Contains(got, "?r=") {
			t.Errorf("%s, %v: got %s, want %s", row.sent, row.err, got, row.want)
		}
		c.setFails(nil)
		client.want("set a 2", "OK", "get a", `"2"`) // the connection is still open
	}
}

// Client libraries retry everything that is answered with TRYAGAIN.
func TestNoRetryAfterAPossibleWrite(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	client.want("select 1", "OK", "set c 0", "OK", "select 0", "OK")
	c.failDatabase(0, &replication.QuorumError{Op: "put", Need: 2, Alive: 1, Known: 3, Written: replication.WrittenNo})
	client.want("multi", "OK", "incr a", "QUEUED", "exec", "-TRYAGAIN...")
	// go-redis resends a whole pipeline if its first reply allows that.
	const noEffect = unserved + "this command had no effect..."
	client.want("incr a", noEffect, "select 1", "OK", "incr c", "1", "select 0", "OK")
	client.want("incr a", noEffect, "select 1", "OK", "flushdb", "OK", "select 0", "OK")
	client.want("incr a", "-TRYAGAIN...", "get a", "-TRYAGAIN...")
}

// The first command fails before the second one has arrived.
func TestSplitPipelineIsNotRetryable(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	c.setFails(func(op string) error {
		if op != opCommit {
			return nil
		}
		c.setFails(nil)
		client.send("incr b")
		return errkind.ErrOverloaded
	})
	client.send("incr none")
	if first, second := client.reply(), client.reply(); !strings.HasPrefix(first, unserved+"this command had no effect") || second != "1" {
		t.Errorf("got %s and %s, want no TRYAGAIN, and 1", first, second)
	}
	client.want("get b", `"1"`)
}

func TestMultiExecAndWatch(t *testing.T) {
	n := newCluster().start(t, nil)
	one, other := n.dial(), n.dial()
	one.want("multi", "OK", "incr a", "QUEUED", "echo x", "QUEUED", "incr a", "QUEUED", "exec", `[1 "x" 2]`)
	one.want("multi", "OK", "set a 1", "QUEUED", "set b 2", "QUEUED", "get a", "QUEUED", "exec", `[OK OK "1"]`)
	one.want("multi", "OK", "exec", "[]", "exec", "-ERR EXEC without MULTI", "discard", "-ERR DISCARD without MULTI")
	one.want("multi", "OK", "set a 5", "QUEUED", "multi", "-ERR MULTI calls...", "watch a", "-ERR WATCH inside...", "discard", "OK", "get a", `"1"`)
	one.want("multi", "OK", "nonsense", "-ERR unknown command...", "set a 5", "QUEUED", "exec", "-EXECABORT...", "get a", `"1"`)
	one.want("multi", "OK", "set a", "-ERR wrong number...", "exec", "-EXECABORT...")
	one.want("multi", "OK", "incr b", "QUEUED", "keys *", "QUEUED", "exec", `[3 ["a" "b"]]`)

	one.want("watch a", "OK", "multi", "OK", "incr a", "QUEUED", "exec", "[2]")
	one.want("watch a", "OK", "multi", "OK", "incr a", "QUEUED")
	other.want("set a 2", "OK")
	one.want("exec", "nil", "get a", `"2"`, "multi", "OK", "incr a", "QUEUED", "exec", "[3]")
	one.want("watch new", "OK", "multi", "OK", "exec", "[]")
	one.want("watch new", "OK")
	other.want("set new 1", "OK")
	one.want("multi", "OK", "get new", "QUEUED", "exec", "nil")
	one.want("watch a", "OK")
	other.want("set a 2", "OK")
	one.want("unwatch", "OK", "multi", "OK", "incr a", "QUEUED", "exec", "[3]")
}

func TestConnectionSettings(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	client.want("hello", `["server" "redis" "version" "7.2.4" "proto" 2...`, "hello 3 setname me", `["server" "redis" "version" "7.2.4" "proto" 3...`, "get a", "nil")
	client.want("client getname", `"me"`, "client setname x", "OK", "client id", "1", "client setinfo lib-name redis-py", "OK", "client info", `"txt:id=1...`, "hello 4", "-NOPROTO...")
	client.want("select 3", "OK", "set a 3", "OK", "keys *", `["a"]`, "select 0", "OK", "keys *", "[]", "get 3/a", "nil", "select 10000", "-ERR DB index...", "select x", "-ERR value...")
	client.want("readonly", "OK", "get a", "nil", "readwrite", "OK", "get a", "nil")
	client.send("client reply off", "set a 1", "nonsense", "client reply on", "client reply skip", "get a", "get a")
	for _, want := range []string{"OK", `"1"`} {
		if got := client.reply(); got != want {
			t.Errorf("client reply: got %s, want %s", got, want)
		}
	}
	client.want("multi", "OK", "reset", "RESET", "exec", "-ERR EXEC...", "client getname", "nil", "quit", "OK")
	client.wantEnd()
}

func TestTokenRoles(t *testing.T) {
	roles := map[string]token.Role{"r": token.Read, "w": token.Write}
	var mu sync.Mutex // guards roles
	n := newCluster().start(t, func(c *Config) {
		c.LookupToken = func(text string) token.Grant {
			mu.Lock()
			defer mu.Unlock()
			return token.Grant{Role: roles[text]}
		}
	})
	client := n.dial()
	client.want("ping", "PONG", "get a", "-NOAUTH...", "hello 3", "-NOAUTH...", "client setinfo lib-name x", "-NOAUTH...", "auth x", "-WRONGPASS...", "auth me r", "OK")
	client.want("get a", "nil", "set a 1", "-NOPERM this command requires a write token, and the connection has a read token", "flushall", "-NOPERM...", "scan 0", `["0" []]`)
	client.want("multi", "OK", "set a 1", "-NOPERM...", "exec", "-EXECABORT...", "auth w", "OK", "set a 1", "OK")
	n.dial().want("hello 3 auth default w", `["server"...`, "flushdb", "OK")

	mu.Lock()
	delete(roles, "w") // the token file has changed
	mu.Unlock()
	client.want("get a", "-NOAUTH...")
	long := n.dial()
	long.send("*1\r\n$20000")
	if got := long.reply(); got != "-ERR Protocol error: unauthenticated bulk length" {
		t.Errorf("got %s", got)
	}
	long.wantEnd()

	open := newCluster().start(t, nil).dial()
	open.want("auth x", "-ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?", "auth default x", "OK", "set a 1", "OK")
}

func TestFirstPingChecksReadiness(t *testing.T) {
	client := newCluster().start(t, func(c *Config) { c.Ready = func() error { return errors.New("drained") } }).dial()
	client.want("ping", "-LOADING this node is not ready, use another one: drained")
	client.want("set a 1", "OK", "ping", "PONG", "ping x", `"x"`)
}

func TestPlainConnectionIsRefusedWithTLS(t *testing.T) {
	client := newCluster().start(t, func(c *Config) { c.TLS = true }).dial()
	client.want("ping", "-ERR this node requires TLS...")
	client.wantEnd()
}

func TestWaitCountsCopies(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	client.want("wait 5 1", "2", "set a 1", "OK", "wait 2 0", "2", "waitaof 1 2 0", "[1 2]", "wait x 0", "-ERR...", "wait 1 -1", "-ERR timeout is negative")
	c.acks.Store(2)
	client.want("flushdb", "OK", "waitaof 0 2 1", "[1 1]")
	client.want("set a 2", "OK", "wait 1 0", "1", "wait 2 20", "1")
	time.AfterFunc(20*time.Millisecond, func() { c.acks.Store(3) })
	client.want("wait 2 0", "2")
}

func TestPanicKeepsTheConnectionOpen(t *testing.T) {
	var isBroken atomic.Bool
	client := newCluster().start(t, func(config *Config) {
		config.ToWall = func(ms int64) int64 { // every command on a key calls it
			if isBroken.Load() {
				panic("a fault")
			}
			return ms
		}
	}).dial()
	const internal = unserved + "An internal error occurred. The node's log has the details."
	client.want("set a 1", "OK")
	for _, mode := range []string{"readwrite", "readonly"} {
		client.want(mode, "OK")
		isBroken.Store(true)
		client.want("get a", internal)
		client.want("ping", "PONG", "mget a", internal, "incr a", "-ERR...", "set b 1", "-ERR...")
		client.want("multi", "OK", "incr a", "QUEUED", "exec", "-ERR...")
		isBroken.Store(false)
		client.want("mget a b", `["1" nil]`)
	}
}

func TestKeysOfAllBytesAreSpelledAsForHTTP(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	for name, key := range map[string]string{
		"user:1": "user:1", "page:https://a.b": "page:https:/%01/a.b", `"\x00\xff"`: "%00%FF", `""`: "%01", "-/x": "-/x", "a%20b": "a%2520b", "a/b": "a/b",
	} {
		client.want("set "+name+" 1", "OK", "get "+name, `"1"`)
		c.wantRecord(key, wire.PlainText, "1")
	}
	plain := newCluster().start(t, func(c *Config) { c.PlainKeys = true }).dial()
	plain.want("set abc1 1", "OK", "select 3", "OK", "set "+strings.Repeat("k", 255)+" 1", "OK", "set a:b 1", "-ERR keys must consist of...")
}

func TestValuesKeepTheirTypeWhileTheyAreTheSame(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	c.write("a", "application/json", "{}")
	for _, row := range [][3]string{{"expire a 100", "1", "application/json"}, {"append a x", "3", wire.PlainText}, {`set a "\xff"`, "OK", "application/octet-stream"}} {
		client.want(row[0], row[1])
		if got := c.record("a").ContentType; got != row[2] {
			t.Errorf("after %s: got %s, want %s", row[0], got, row[2])
		}
	}
}

// Values expire by cluster time, which may differ.
func TestClientsUseWallTime(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	c.use(0)
	now, _ := c.Replica.ClusterTime()
	ends := time.UnixMilli(toWall(now.Add(100*time.Second).UnixMilli())).Unix() + 1
	client.want(fmt.Sprintf("set a 1 EXAT %d", ends), "OK", "expiretime a", fmt.Sprint(ends), "append a x", "2", "expiretime a", fmt.Sprint(ends), "persist a", "1", "ttl a", "-1")
	client.want("pexpireat a 9223372036854770000", "1")
	client.want("pexpiretime a", "253402214400000", "persist a", "1") // HTTP has no later date
	before, _ := c.Replica.ClusterTime()
	client.want("set a 1 EX 500", "OK")
	after, _ := c.Replica.ClusterTime()
	client.want(fmt.Sprintf(`eval "return math.abs(redis.call('time')[1] - %d) < 100" 0`, ends-100), "1")
	c.wantExpiry("a", before.Add(500*time.Second), after.Add(500*time.Second))
}

func TestConnectionsAreListedWhileTheyWork(t *testing.T) {
	n := newCluster().start(t, nil)
	one, other := n.dial(), n.dial()
	for i := range 50 {
		one.send(fmt.Sprint("client setname n", i), "select 3")
		other.send("client list")
		other.reply()
		_, _ = one.reply(), one.reply()
	}
	other.send("client list")
	if got := other.reply(); strings.Count(got, `\n`) != 2 || !strings.Contains(got, " name=n49 ") || !strings.Contains(got, " db=3 ") {
		t.Errorf("got %s", got)
	}
}
