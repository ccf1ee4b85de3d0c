package node

import (
	"fmt"
	"io"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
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
func TestForwardedScriptFailsIfItsNodeCannotPublish(t *testing.T) {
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
		large := strings.Repeat("v", 1<<20)
		send("DELETE", "", "", "20", "If-Match", send("PUT", "", large, "20", "If-Match", send("PUT", "", large, "20")))
		return len(wasForwarded) == step || t.Failed()
	})
}

func TestForwardedPopReturnsTheJobOfADisconnectedWorker(t *testing.T) {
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

// wantPipeline sends commands in one write, and checks their replies. Both are separated by ", ".
func wantPipeline(c nodetest.DatabaseClient, commands, replies string) {
	c.T.Helper()
	c.Send(strings.Split(commands, ", ")...)
	for want := range strings.SplitSeq(replies, ", ") {
		c.WantNext(want)
	}
}

func (r *rivals) commits() uint64 {
	return r.nodes[0].databases.Engine.Stats()[9].Commits + r.nodes[1].databases.Engine.Stats()[9].Commits
}

// isUsable reports whether a write to a database succeeds through a node.
func (r *rivals) isUsable(node int, database string) bool {
	c := r.dial(node, nodetest.AdminToken)
	defer c.Close()
	return c.Do("select", database) == "OK" && c.Do("set", "used", "1") == "OK"
}

// throughEachNode runs a scenario through the owner and through a node that forwards to it. The
// subscriber listens to the channel that is named like the key.
func (r *rivals) throughEachNode(scenario func(node int, key string, subscriber nodetest.DatabaseClient)) {
	r.untilForwarded(1, func(sender int, key string) {
		for _, node := range []int{sender, 1 - sender} {
			key := fmt.Sprint(key, "n", node)
			subscriber := r.dial(1-node, nodetest.AdminToken)
			subscriber.Want("subscribe "+key, "[subscribe "+key+" 1]")
			scenario(node, key, subscriber)
			_ = subscriber.Close()
		}
	})
}

func TestPipelinedBlocksAndMessagesShareTheirCommits(t *testing.T) {
	t.Parallel()
	const steps = 100
	r := startRivals(t, head.Settings{})
	for step, reply := range map[string]string{
		"incr NAME, publish NAME #":                    "#, ...",
		"multi, incr NAME, publish NAME #, ping, exec": "OK, QUEUED, QUEUED, QUEUED, [# ... PONG]",
	} {
		r.throughEachNode(func(node int, key string, subscriber nodetest.DatabaseClient) {
			repeat := func(text string) (all []string) {
				for i := range steps {
					expanded := strings.NewReplacer("NAME", key, "#", fmt.Sprint(i+1)).Replace(text)
					all = append(all, strings.Split(expanded, ", ")...)
				}
				return all
			}
			before, began := r.commits(), time.Now()
			r.admin[node].Send(repeat(step)...)
			for _, want := range repeat("[message NAME #]") {
				subscriber.WantNext(want)
			}
			r.admin[1-node].Want("get "+key, fmt.Sprint(steps))
			for _, want := range repeat(reply) {
				r.admin[node].WantNext(want)
			}
			splits := uint64(time.Since(began) / engine.MaxRoundTime) // a slow machine needs more rounds
			if got := r.commits() - before; got > steps/5+splits {
				t.Errorf("%d times %q took %d commits", steps, step, got)
			}
		})
	}
}

func TestFailedBlockAffectsOnlyItself(t *testing.T) {
	t.Parallel()
	r := startRivals(t, head.Settings{})
	const (
		begin       = "multi, incr NAME, publish NAME discarded, "
		beginQueued = "OK, QUEUED, QUEUED, "
	)
	for failure, replies := range map[string]string{
		begin + "setrange NAME 400000000 x, exec":   beginQueued + "QUEUED, -TOOLARGE ...",
		begin + "nosuch, exec":                      beginQueued + "-ERR ..., -EXECABORT ...",
		begin + "select 1, exec":                    beginQueued + "QUEUED, -CROSSSLOT ...",
		begin + "discard":                           beginQueued + "OK",
		"watch NAME, set NAME 1, " + begin + "exec": "OK, OK, " + beginQueued + "nil",
		"multi, incr outsideOfTheScope, exec":       "OK, QUEUED, [-NOPERM ...",
	} {
		r.throughEachNode(func(node int, key string, _ nodetest.DatabaseClient) {
			subscriber := r.dial(1-node, nodetest.ShopToken) // each scope has its own channels
			subscriber.Want("subscribe "+key, "[subscribe "+key+" 1]")
			commands := "multi, incr NAME, publish NAME 1, exec, publish NAME 2, " + failure +
				", multi, incr NAME, publish NAME 3, exec"
			wantPipeline(r.dial(node, nodetest.ShopToken), strings.ReplaceAll(commands, "NAME", key),
				beginQueued+"[1 ...], ..., "+replies+", "+beginQueued+"[2 ...]")
			for i := range 3 {
				subscriber.WantNext(fmt.Sprintf("[message %s %d]", key, i+1))
			}
		})
	}
}

func TestPipelinedMessagesKeepTheirOrderAndPrecedeABlockingCommand(t *testing.T) {
	t.Parallel()
	r := startRivals(t, head.Settings{})
	nodetest.Await(t, "database 1 on both nodes", func() bool { // its creation could time out within the pipeline
		return r.isUsable(0, "1") && r.isUsable(1, "1")
	})
	const script = "eval redis.call([[incr]],KEYS[1])redis.call([[publish]],KEYS[1],ARGV[1]) 1 NAME "
	const commands = script + "1, publish NAME 2, multi, publish NAME 3, " + script + "4, exec, " +
		"multi, publish NAME 5, client getname, exec, incr NAME, select 1, publish NAME 6, " + script + "7, " +
		"select 9, incr NAME, publish NAME 8, blpop nothing 0"
	r.throughEachNode(func(node int, key string, subscriber nodetest.DatabaseClient) {
		c := r.dial(node, nodetest.AdminToken)
		defer c.Close()
		c.Send(strings.Split(strings.ReplaceAll(commands, "NAME", key), ", ")...)
		for i := range 8 {
			subscriber.WantNext(fmt.Sprintf("[message %s %d]", key, i+1))
		}
	})
}

func TestMessageWaitsForTheWritesBeforeIt(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Bind: loopback})
	n.createDatabase(t, head.Settings{})
	subscriber, other := n.DialDatabase(t), n.DialDatabase(t)
	subscriber.Want("subscribe news", "[subscribe news 1]")
	other.Want("set warm 1", "OK")
	for _, commands := range []string{"incr k, publish news late", "multi, incr k, publish news late, exec"} {
		writer := n.DialDatabase(t)
		whileOccupied := sync.OnceFunc(func() {
			writer.Send(strings.Split(commands, ", ")...)
			nodetest.Await(t, "the admission of the write", func() bool { return n.limits.Writes.Used() > 0 })
			other.Want("publish news lone", "1")
			subscriber.WantNext("[message news lone]")
		})
		n.transact(t, func(*engine.Tx) { whileOccupied() })
		subscriber.WantNext("[message news late]")
	}
}

// reuseClient sends pipelines in which every reply identifies its command.
type reuseClient struct {
	rivals         *rivals
	node           int
	name           string
	mayBlock       bool
	served, failed atomic.Int64 // count replies
}

// pipeline returns commands and their replies.
func (u *reuseClient) pipeline(round int) (commands, replies []string) {
	add := func(reply, format string, args ...any) {
		commands = append(commands, fmt.Sprintf(format, args...))
		replies = append(replies, reply)
	}
	for i := range 1 + round%7 {
		id := fmt.Sprint(u.name, ":", round, ":", i)
		add("OK", "set %s %s", u.name, id)
		add(id, "get %s", u.name)
		add(id, `eval "return ARGV[1]" 0 %s`, id)
		add("-WRONGTYPE ...", "lpush %s x", u.name)
		if u.mayBlock {
			add("1", "rpush list:%s %s", id, id)
			add(fmt.Sprintf("[list:%s %s]", id, id), "blpop list:%s 1", id)
			add("nil", "blpop empty:%s 0.001", u.name)
		}
	}
	return commands, replies
}

// run sends pipelines until stop is closed. It abandons every fifth one, on a connection of its own.
func (u *reuseClient) run(t *testing.T, stop chan struct{}) {
	c := u.rivals.dial(u.node, nodetest.AdminToken)
	for round := 0; !sleep.IsClosed(stop) && !t.Failed(); round++ {
		commands, replies := u.pipeline(round)
		if round%5 == 4 {
			abandoned, _ := (&reuseClient{name: "abandoned:" + u.name}).pipeline(round)
			other := u.rivals.dial(u.node, nodetest.AdminToken)
			other.Send(append(abandoned, "blpop empty 0")...)
			_ = other.Close()
		}
		c.Send(commands...)
		for i, want := range replies {
			got := c.Next()
			if nodetest.MatchesReply(got, want) {
				u.served.Add(1)
				continue
			}
			if got != "closed" && !strings.HasPrefix(got, "-") {
				t.Errorf("%s: got %s, want %s", commands[i], got, want)
			}
			// After a failure, the later replies of the pipeline are not predictable.
			u.failed.Add(1)
			_ = c.Close()
			c = u.rivals.dial(u.node, nodetest.AdminToken)
			break
		}
	}
}

// Connections reuse their calls and transactions. With the race detector, this test also finds any late use of those.
func TestPipelinesKeepTheirRepliesThroughTimeoutsAndDisconnects(t *testing.T) {
	t.Parallel()
	r := startRivals(t, head.Settings{})
	start := func(node int) (clients []*reuseClient, stop func()) {
		var running sync.WaitGroup
		stopped := make(chan struct{})
		for i := range 3 {
			u := &reuseClient{rivals: r, node: node, name: fmt.Sprintf("client%d.%d", node, i), mayBlock: i > 0}
			clients = append(clients, u)
			running.Go(func() { u.run(t, stopped) })
		}
		stop = sync.OnceFunc(func() {
			close(stopped)
			running.Wait()
		})
		return clients, stop
	}
	first, stopFirst := start(0)
	defer stopFirst()
	second, stopSecond := start(1)
	defer stopSecond()
	awaitMore := func(what string, counter *atomic.Int64, count int64) {
		want := counter.Load() + count
		nodetest.Await(t, what, func() bool { return counter.Load() >= want || t.Failed() })
	}
	nodetest.Await(t, "forwarded commands", func() bool { return r.forwarded(0)+r.forwarded(1) > 50 || t.Failed() })

	failedBefore := first[0].failed.Load()
	stall := sync.OnceFunc(func() { time.Sleep(replication.RequestTimeout) })   // the queued requests time out meanwhile
	_ = r.nodes[0].databases.Engine.Do(t.Context(), 9, func(*engine.Tx) error { // its own outcome does not matter
		stall()
		return nil
	})
	nodetest.Await(t, "a timeout", func() bool { return first[0].failed.Load() > failedBefore || t.Failed() })
	awaitMore("replies of the first node", &first[0].served, 100)
	awaitMore("replies of the second node", &second[0].served, 100)

	stopSecond()
	r.nodes[1].End()
	awaitMore("failures without a majority", &first[0].failed, 3)
}

func TestDelexInBothKindsOfDatabase(t *testing.T) {
	t.Parallel()
	r := startRivals(t, head.Settings{})
	steps := [][2]string{
		{"delex NAME, delex NAME ifeq a, delex NAME ifne a", "0, 0, 0"},
		{"set NAME a, delex NAME ifeq b, delex NAME IFNE a, delex NAME IFEQ a, get NAME", "OK, 0, 0, 1, nil"},
		{"set NAME a, delex NAME ifne b, get NAME", "OK, 1, nil"},
		{`set NAME "", delex NAME ifne "", delex NAME ifeq "", delex NAME ifeq ""`, "OK, 0, 1, 0"},
		{"rpush NAME a, delex NAME ifeq a, delex NAME ifne a", "1, -WRONGTYPE ..., -WRONGTYPE ..."},
		{"delex NAME, exists NAME, set NAME a", "1, 0, OK"},
		{"delex NAME ifeq, delex NAME ifeq a ifne b", "-ERR wrong number..., -ERR wrong number..."},
		{"delex NAME if a, delex NAME ifdeq 0123456789abcdef", "-ERR syntax error, -UNSUPPORTED ..."},
		{"eval return(redis.call([[DELEX]],KEYS[1],[[ifeq]],[[a]])) 1 NAME", "1"},
	}
	r.untilForwarded(1, func(sender int, key string) {
		for _, database := range []string{"9", "1"} {
			c := r.dial(sender, nodetest.AdminToken)
			c.Want("select "+database, "OK")
			for _, step := range steps {
				wantPipeline(c, strings.ReplaceAll(step[0], "NAME", key), step[1])
			}
		}
	})
	r.untilForwarded(1, func(sender int, key string) {
		r.admin[sender].Want("eval return(redis.call([[delex]],KEYS[1])) 1 "+key, "0")
	})
}
