package node

import (
	"fmt"
	"io"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// rivals are two nodes that can compete for database 9.
type rivals struct {
	t        *testing.T
	nodes    [2]*running
	admin    [2]nodetest.DatabaseClient
	attempts int
}

func (r *rivals) dial(node int, token string) nodetest.DatabaseClient {
	c := nodetest.DatabaseClient{RedisClient: r.nodes[node].DialRedis(r.t)}
	_ = c.SetDeadline(time.Now().Add(10 * time.Minute))
	c.Want("auth "+token, "OK")
	c.Want("select 9", "OK")
	return c
}

// forwarded counts the transactions that a node has sent to the owner.
func (r *rivals) forwarded(node int) uint64 {
	return r.nodes[node].databases.Engine.Stats()[9].Forwarded
}

// compete writes through both nodes until one of them forwards, and returns that node.
func (r *rivals) compete() (sender int) {
	r.t.Helper()
	nodetest.Await(r.t, "a forwarded command", func() bool {
		for i := range 100 {
			sender = i % 2
			before := r.forwarded(sender)
			if r.admin[sender].Do("incr", "load"); r.forwarded(sender) > before {
				return true
			}
		}
		return false
	})
	return sender
}

// untilForwarded repeats a scenario with new keys until the owner has run want of its transactions. The scenario must
// pass either way, because forwarding stops on a slow machine.
func (r *rivals) untilForwarded(want uint64, scenario func(sender int, key string)) {
	r.t.Helper()
	nodetest.Await(r.t, fmt.Sprint(want, " forwarded transactions"), func() bool {
		sender := r.compete()
		before := r.forwarded(sender)
		r.attempts++
		scenario(sender, fmt.Sprint("app", r.attempts))
		return r.forwarded(sender)-before >= want || r.t.Failed()
	})
}

// runWithFastSyncs starts a node that never considers its disk slow. It would otherwise run reads directly instead of
// forwarding them.
func runWithFastSyncs(t *testing.T, cfg Config) *running {
	n := mustOpen(t, cfg)
	n.hasSlowSyncs = func() bool { return false }
	return started(t, n)
}

func startRivals(t *testing.T, settings head.Settings) *rivals {
	tokens := nodetest.SavedFile(t, "admin "+nodetest.AdminToken+"\nwrite "+nodetest.ShopToken+" prefix=9/app\n")
	cfg := Config{Name: "a", TokenFile: tokens, SecretFile: nodetest.SavedFile(t, nodetest.OldSecret), Bind: loopback, AnyKeys: true}
	a := runWithFastSyncs(t, cfg)
	cfg.Name = "b"
	cfg.Join = []string{a.Address()}
	b := runWithFastSyncs(t, cfg)
	for _, n := range []*running{a, b} {
		nodetest.Await(t, "two synced members", func() bool {
			view := n.members.View()
			return view.Synced && view.InForce(view.Self) && len(view.Others) == 1 && view.Others[0].Synced
		})
	}
	a.createDatabase(t, settings)
	r := &rivals{t: t, nodes: [2]*running{a, b}}
	r.admin = [2]nodetest.DatabaseClient{r.dial(0, nodetest.AdminToken), r.dial(1, nodetest.AdminToken)}
	return r
}

func TestForwardedCommandsBehaveLikeLocalOnes(t *testing.T) {
	t.Parallel()
	r := startRivals(t, head.Settings{Redeliver: true})
	r.untilForwarded(5, func(sender int, key string) { // a pipeline
		c := r.admin[sender]
		c.Send("set "+key+" 1", "incr "+key, "lpush "+key+" x", "mget "+key+" missing", "getex "+key+" ex 100")
		for _, want := range []string{"OK", "2", "-WRONGTYPE ...", "[2 nil]", "2"} {
			c.WantNext(want)
		}
		c.Want("wait 1 0", "1")
	})
	r.untilForwarded(4, func(sender int, key string) { // WATCH and MULTI
		c := r.admin[sender]
		c.Want("watch "+key, "OK")
		r.admin[1-sender].Want("set "+key+" 1", "OK")
		c.WantExec("nil", "incr "+key)
		c.Want("watch "+key, "OK")
		c.WantExec("[2 PONG 2]", "incr "+key, "ping", "get "+key)
	})
	r.untilForwarded(1, func(sender int, key string) { // a script that only the client's node has
		hash := r.admin[sender].Do("script", "load", "return {redis.call('incr', KEYS[1]), ARGV[1]} -- "+key)
		r.admin[sender].Want("evalsha "+hash+" 1 "+key+" arg", "[1 arg]")
		r.admin[1-sender].Want("script exists "+hash, "[1]")
	})
	r.untilForwarded(1, func(sender int, key string) { // a scope
		c := r.dial(sender, nodetest.ShopToken)
		c.Want("set "+key+" 1", "OK")
		got := c.Do("eval", "redis.call('incr', KEYS[1]) return redis.call('incr', 'load')", "1", key)
		if !strings.Contains(got, "NOPERM") {
			t.Errorf("a script outside its scope returned %s", got)
		}
		c.Want("get "+key, "2")
	})
	r.untilForwarded(2, func(sender int, key string) { // a pop is held until its reply has arrived
		r.admin[sender].Want("rpush "+key+" 1 2", "2")
		r.admin[sender].Want("lpop "+key, "1")
		r.nodes[0].awaitHolds(t, 0)
		r.admin[sender].Want("lrange "+key+" 0 -1", "[2]")
	})
	r.untilForwarded(1, func(sender int, key string) { // a push wakes a waiter on the sender
		waiter := r.dial(sender, nodetest.AdminToken)
		waiter.Send("blpop " + key + " 0")
		r.nodes[sender].awaitWaiters(t, 1)
		r.admin[sender].Want("rpush "+key+" job", "1")
		waiter.WantNext("[" + key + " job]")
	})
	r.untilForwarded(1, func(sender int, key string) { // a message is published once, by the client's node
		subscriber := r.dial(sender, nodetest.AdminToken)
		subscriber.Want("subscribe "+key, "[subscribe "+key+" 1]")
		r.admin[sender].Want("set "+key+" 1", "OK")
		script := "return redis.call('publish', KEYS[1], redis.call('incr', KEYS[1]))"
		if got := r.admin[sender].Do("eval", script, "1", key); got != "1" {
			t.Errorf("the script returned %s, want one receiver", got)
		}
		subscriber.WantNext("[message " + key + " 2]")
	})
	r.untilForwarded(1, func(sender int, key string) { // a large reply is handed back in the middle of a pipeline
		c := r.admin[sender]
		c.Send("setrange "+key+" 300000 x", "getset "+key+" small", "append "+key+" er")
		c.WantNext("300001")
		c.WantNext("...x")
		c.WantNext("7")
	})
}

// block sends a command on a new connection, and returns once it has found nothing.
func (r *rivals) block(node int, line string) nodetest.DatabaseClient {
	c := r.dial(node, nodetest.AdminToken)
	c.Send(line)
	r.nodes[node].awaitWaiters(r.t, 1)
	r.admin[node].Want("del nothing", "0")
	return c
}

func TestBlockingCommandsAreForwarded(t *testing.T) {
	t.Parallel()
	r := startRivals(t, head.Settings{})
	const group, readGroup = "xgroup create KEY g $ mkstream", "xreadgroup group g c block 0 streams KEY >"
	for _, c := range []struct {
		before, command, after, want string
		forwarded                    uint64
	}{
		{"ping", "brpop other KEY 0", "lpush KEY job", "[KEY job]", 1},
		{"ping", "bzpopmin KEY 0", "zadd KEY 1 job", "[KEY job 1]", 1},
		{"ping", "blmove KEY moved left left 0", "lpush KEY job", "job", 1},
		{"ping", "blpop KEY 0", "set KEY text,del KEY,lpush KEY job", "[KEY job]", 0},
		{"xadd KEY 1-1 f old", "xread block 0 streams KEY $", "xadd KEY 2-1 f v", "[[KEY [[2-1 [f v]]]]]", 2},
		{group, readGroup, "xadd KEY 2-1 f v", "[[KEY [[2-1 [f v]]]]]", 2},
		{group, readGroup, "del KEY", "-NOGROUP ...", 2},
	} {
		r.untilForwarded(1+c.forwarded, func(sender int, key string) {
			expand := strings.NewReplacer("KEY", key).Replace
			owner := r.admin[1-sender]
			owner.Do(strings.Fields(expand(c.before))...)
			waiter := r.block(sender, expand(c.command))
			for line := range strings.SplitSeq(expand(c.after), ",") {
				owner.Do(strings.Fields(line)...)
			}
			waiter.WantNext(expand(c.want))
		})
	}
	r.untilForwarded(1, func(sender int, key string) {
		r.admin[sender].Want("blpop "+key+" 0.05", "nil")
		r.admin[sender].Want("blpop load 0", "-WRONGTYPE ...")
		r.dial(sender, nodetest.ShopToken).Want("blpop foreign 0", "-NOPERM ...")
	})
}

// A result that does not fit into the mark would be lost with the owner.
func TestLargeJobsAndMessagesStayOnTheirNode(t *testing.T) {
	t.Parallel()
	r := startRivals(t, head.Settings{})
	large := strings.Repeat("j", 20<<10)
	r.admin[0].Do("rpush", "jobs", large, large, large, large, large)
	r.admin[0].Do("sadd", "set", large)
	r.admin[0].Do("zadd", "sorted", "1", large)
	for _, command := range [][]string{
		{"blpop", "jobs", "0"},
		{"rpop", "jobs"},
		{"lmpop", "1", "jobs", "left"},
		{"rpoplpush", "jobs", "active"},
		{"spop", "set"},
		{"zpopmin", "sorted"},
		{"eval", "return redis.call('lpop', 'jobs')", "0"},
		{"eval", "redis.call('publish', 'news', ARGV[1]) return ARGV[1]", "0", large},
	} {
		sender := r.compete()
		before := r.forwarded(sender)
		if got := r.admin[sender].Do(command...); !strings.Contains(got, large) {
			t.Errorf("%s returned %.100s", command[0], got)
		}
		if r.forwarded(sender) != before {
			t.Errorf("the owner has run %s", command[0])
		}
	}
}

func TestScriptsThatPublishAreForwarded(t *testing.T) {
	t.Parallel()
	r := startRivals(t, head.Settings{})
	const publish = "redis.call([[publish]],KEYS[1],redis.call([[incr]],KEYS[1]))"
	for _, c := range []struct {
		script, want string
		// offset is 0 for a subscriber on the sender, and 1 for one on the owner.
		offset int
	}{{"return(" + publish + ")", "0", 1}, {publish, "nil", 0}} {
		r.untilForwarded(2, func(sender int, key string) {
			subscriber := r.dial((sender+c.offset)%2, nodetest.AdminToken)
			defer subscriber.Close()
			subscriber.Want("subscribe "+key, "[subscribe "+key+" 1]")
			eval := "eval " + c.script + " 1 " + key
			r.admin[sender].Want(eval, c.want)
			r.admin[sender].WantExec("[2 "+c.want+"]", "incr "+key, eval)
			subscriber.WantNext("[message " + key + " 1]")
			subscriber.WantNext("[message " + key + " 3]")
		})
	}
}

// The client's node publishes the messages of a script, so the owner must not commit one whose messages would be lost.
func TestAForwardedScriptFailsIfItsNodeCannotPublish(t *testing.T) {
	t.Parallel()
	r := startRivals(t, head.Settings{})
	const script = "redis.call('publish', KEYS[1], 'news') return redis.call('incr', KEYS[1])"
	r.untilForwarded(1, func(sender int, key string) {
		r.nodes[sender].hub.Close()
		c := r.admin[sender]
		c.Want("set "+key+" 1", "OK")
		if got := c.Do("eval", script, "1", key); !strings.HasPrefix(got, "-") {
			t.Errorf("the script returned %s, want an error", got)
		}
		c.Want("get "+key, "1")
	})
}

func TestHTTPRequestsAreForwarded(t *testing.T) {
	t.Parallel()
	r := startRivals(t, head.Settings{})
	// Forwarding may stop between two requests on a slow machine, so each of them can succeed in another attempt.
	wasForwarded := make(map[int]bool)
	nodetest.Await(t, "each request to be forwarded", func() bool {
		r.attempts++
		key := fmt.Sprint("app", r.attempts)
		step := 0
		send := func(method, query, body, want string, header ...string) (etag string) {
			t.Helper()
			sender := r.compete()
			before := r.forwarded(sender)
			n := &sharedNode{running: r.nodes[sender]}
			response := n.Request(t, nodetest.AdminToken, method, "/9/"+key+query, body, header...)
			defer response.Body.Close()
			text, _ := io.ReadAll(response.Body)
			if got := fmt.Sprintf("%d %s", response.StatusCode, text); !strings.HasPrefix(got, want) {
				t.Errorf("%s %s: got %s, want %s", method, query, got, want)
			}
			if got := response.Header.Get("Snakes-Acks"); got != "2/2" {
				t.Errorf("%s %s: got the acknowledgements %q", method, query, got)
			}
			if r.forwarded(sender) > before {
				wasForwarded[step] = true
			}
			step++
			return response.Header.Get("ETag")
		}
		send("GET", "", "", "404")
		first := send("PUT", "", "1", "20")
		send("PUT", "", "2", "412", "If-None-Match", "*")
		send("PUT", "?ttl=1h", "3", "20", "If-Match", first)
		send("PUT", "", "4", "412", "If-Match", first)
		r.admin[0].Want("incr "+key, "4")
		send("POST", "?add=10", "", "200 14")
		r.admin[0].Want("persist "+key, "1")
		send("DELETE", "", "", "20", "If-Match", send("GET", "", "", "200 14"))
		send("GET", "", "", "404")
		return len(wasForwarded) == step || t.Failed()
	})
}

func TestAForwardedPopReturnsTheJobOfADisconnectedWorker(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux reports that a client has disconnected")
	}
	t.Parallel()
	r := startRivals(t, head.Settings{})
	r.untilForwarded(2, func(sender int, key string) { // the pop and its reversal
		owner := r.admin[1-sender]
		owner.WantExec("[2 1]", "rpush "+key+" a b", "expire "+key+" 1000")
		worker := r.dial(sender, nodetest.AdminToken)
		// The owner's lane is occupied while the worker sends its command and disconnects.
		disconnect := sync.OnceFunc(func() {
			worker.Send("blmpop 0 1 " + key + " left count 2")
			time.Sleep(50 * time.Millisecond) // if the poll has not left by then, the scenario is repeated
			_ = worker.Close()
		})
		before := r.forwarded(sender)
		r.nodes[1-sender].transact(t, func(*engine.Tx) { disconnect() })
		r.nodes[sender].awaitWaiters(t, 0)
		if r.forwarded(sender) > before {
			nodetest.Await(t, "the jobs", func() bool { return owner.Do("lrange", key, "0", "-1") == "[a b]" })
			owner.Want("persist "+key, "1")
		}
	})
}
