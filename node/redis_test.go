package node

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/cluster/lifecycle"
	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// validArguments has the arguments of the commands that fail if each argument other than a key is "1". $A and $B
// are keys, and $SHA is the hash of getScript.
var validArguments = map[string]string{
	"eval": setScript + " 1 $A", "evalsha": "$SHA 1 $A", "eval_ro": getScript + " 1 $A", "evalsha_ro": "$SHA 1 $A",

	"setex": "$A 3600 1", "psetex": "$A 3600000 1", // the key must not expire during the test

	"bitop": "or $A $B", "object": "encoding $A", "memory": "usage $A", "hgetdel": "$A fields 1 1",
	"linsert": "$A before 1 1", "lset": "$A 0 1", "lmove": "$A $B left left", "blmove": "$A $B left left 0.01",
	"blpop": "$A $B 0.01", "brpop": "$A $B 0.01", "bzpopmin": "$A $B 0.01", "bzpopmax": "$A $B 0.01",
	"lmpop": "1 $A left", "zmpop": "1 $A min", "blmpop": "0.01 1 $A left", "bzmpop": "0.01 1 $A min",
	"brpoplpush": "$A $B 0.01", "sintercard": "2 $A $B", "zintercard": "2 $A $B",
	"zunion": "2 $A $B", "zinter": "2 $A $B", "zdiff": "2 $A $B", "zrangestore": "$A $B 0 -1",
	"zunionstore": "$A 1 $B", "zinterstore": "$A 1 $B", "zdiffstore": "$A 1 $B",
	"zlexcount": "$A - +", "zrangebylex": "$A - +", "zrevrangebylex": "$A + -", "zremrangebylex": "$A - +",
	"xadd": "$A * f v", "xtrim": "$A maxlen 0", "xread": "streams $A $B 0 0", "xinfo": "stream $A",
	"xgroup": "create $A 2 0 mkstream", "xreadgroup": "group 1 1 streams $A $B > >",
}

const (
	getScript = "return(redis.call('get',KEYS[1]))"
	setScript = "return(redis.call('set',KEYS[1],1))"
)

// seeds has the command that creates a key of each type.
var seeds = map[collection.Type]string{
	collection.String: "set %s 1", collection.Hash: "hset %s 1 1", collection.Set: "sadd %s 1",
	collection.SortedSet: "zadd %s 1 1", collection.List: "rpush %s 1 1",
	collection.Stream: "xadd %[1]s 1 f v;xgroup create %[1]s 1 0",
}

// seedOf returns the command that creates a key on which cmd works.
func seedOf(cmd *command.Command) string {
	if cmd.Group == "hyperloglog" {
		return "pfadd %s 1"
	}
	return seeds[cmd.Type]
}

// exampleOf returns a command line, in which $A and $B stand for keys.
func exampleOf(cmd *command.Command) string {
	if arguments, found := validArguments[cmd.Name]; found {
		return cmd.Name + " " + arguments
	}
	count := max(cmd.Arity, -cmd.Arity)
	if cmd.KeyArgs.Last < 0 && cmd.KeyArgs.First+cmd.KeyArgs.Step >= count {
		count += cmd.KeyArgs.Step // a second key
	}
	args := slices.Repeat([]string{"1"}, count)
	args[0] = cmd.Name
	if k := cmd.KeyArgs; k.First > 0 {
		args[k.First] = "$A"
		if k.Last != k.First {
			args[k.First+k.Step] = "$B"
		}
	}
	return strings.Join(args, " ")
}

// commandTable sends commands to one database. The scope "free:" has no size limit, and "full:" has reached it.
type commandTable struct {
	*testing.T
	node   *sharedNode
	number int
	admin  *nodetest.RedisClient
	sha    string
}

const (
	freeToken = "token-of-the-scope-without-a-limit"
	fullToken = "token-of-the-scope-at-its-limit"
)

// TestEveryCommandTakesTheCommonPath takes its commands from the registry, so a new one joins it automatically.
func TestEveryCommandTakesTheCommonPath(t *testing.T) {
	t.Parallel()
	table := newCommandTable(t, 9)
	var commands []*command.Command
	for _, name := range command.Names() {
		cmd, _ := command.Find([]byte(name))
		commands = append(commands, cmd)
	}
	// Pops come last, because they leave an allowance to the commands after them.
	slices.SortStableFunc(commands, func(a, b *command.Command) int {
		return int(a.Traits&command.Pops) - int(b.Traits&command.Pops)
	})
	for _, cmd := range commands {
		table.check(cmd)
	}
}

func newCommandTable(t *testing.T, number int) *commandTable {
	n := runShared(t, fmt.Sprintf("admin %s\n"+
		"write %s prefix=%[4]d/free:\n"+
		"write %[3]s prefix=%[4]d/full: max-size=1MiB\n", nodetest.AdminToken, freeToken, fullToken, number))
	n.quotas.HotKeys.SamplesAll = true
	n.createDatabase(t, head.Settings{})
	c := &commandTable{T: t, node: n, number: number, admin: n.DialAs(t, nodetest.AdminToken)}
	_ = c.admin.SetDeadline(time.Time{}) // it stays open during all commands
	c.admin.Want("select "+strconv.Itoa(number), "+OK", "config set slowlog-log-slower-than 0", "+OK",
		"setrange full:ballast 1048575 x", ":1048576", "set foreign "+canary, "+OK")
	c.sha = c.admin.Do("script", "load", getScript)
	nodetest.Await(t, "a full scope", func() bool { return n.store.Usage(fmt.Sprint(number, "/full:")).Bytes >= 1<<20 })
	return c
}

func (c *commandTable) check(cmd *command.Command) {
	example := exampleOf(cmd)
	keys := slices.DeleteFunc([]string{"$A", "$B"}, func(key string) bool { return !strings.Contains(example, key) })
	if cmd.Flags&command.MovableKeys != 0 && len(keys) == 0 {
		c.Errorf("add %s to validArguments", cmd.Name)
	}
	c.seed(cmd, "free:", keys, "")
	before := c.measure()
	reply := c.send(freeToken, example, "free:")
	nodetest.Await(c.T, "the counts of AUTH and "+cmd.Name, func() bool { return c.measure().commands == before.commands+2 })
	after := c.measure()
	c.checkAccounting(cmd, before, after)
	if len(keys) == 0 {
		return
	}
	if strings.HasPrefix(reply, "-") {
		c.Errorf("%s: got %s; if the arguments are invalid, add the command to validArguments", example, reply)
		return
	}
	if cmd.AccessesKeys() && after.timed == before.timed {
		c.Errorf("%s is missing from the latency metrics", example)
	}
	c.checkSampling(cmd, before, after)
	for _, key := range keys {
		c.checkScope(example, key)
		c.checkQuota(cmd, example, keys, key)
	}
}

// send sends an example on a new connection, with keys in the given scope.
func (c *commandTable) send(token, example, scope string) string {
	client := c.node.DialAs(c.T, token)
	defer client.Close()
	return nodetest.RunExample(client, example, "$A", scope+"a", "$B", scope+"b", "$SHA", c.sha)[0]
}

// seed creates the keys of a scope with the type that cmd needs, except for the missing one.
func (c *commandTable) seed(cmd *command.Command, scope string, keys []string, missing string) {
	if len(keys) == 0 {
		return
	}
	example := "del $A $B"
	for _, key := range keys {
		if key != missing {
			example += ";" + fmt.Sprintf(seedOf(cmd), key)
		}
	}
	nodetest.RunExample(c.admin, example, "$A", scope+"a", "$B", scope+"b")
}

// counters are the totals that commands increase.
type counters struct {
	// commands sums the counters of tokens, ofDatabase those of databases, and timed the latency histograms.
	commands, ofDatabase, timed uint64
	// reads and writes are the samples of the scope "free:".
	reads, writes uint64
}

func (c *commandTable) measure() (m counters) {
	monitor := token.Grant{Role: token.Monitor}
	commands := c.node.redis.Metrics
	for _, report := range commands.Applications.Tokens(monitor) {
		m.commands += report.Redis.Requests
	}
	for _, report := range commands.Applications.Databases(monitor) {
		if report.Redis != nil {
			m.ofDatabase += report.Redis.Requests
		}
	}
	reads, writes := commands.KeyRequests()
	m.timed = reads.Count + writes.Count
	for _, key := range c.node.quotas.Policy(c.node.credentials.Tokens.Load().Lookup(freeToken)).HotKeys(10) {
		m.reads += key.Reads
		m.writes += key.Writes
	}
	return m
}

func (c *commandTable) checkAccounting(cmd *command.Command, before, after counters) {
	if got := after.ofDatabase - before.ofDatabase; got != 1 && cmd.AccessesKeys() {
		c.Errorf("%s: the database has %d more commands, want 1", cmd.Name, got)
	}
	isLogged := slices.Contains(strings.Fields(c.admin.Do("slowlog", "get", "1")), cmd.Name)
	if !isLogged && !cmd.Has(command.Waits|command.RunsQueue) && cmd.Name != "reset" { // RESET leaves the scope
		c.Errorf("%s is missing from the slow log", cmd.Name)
	}
}

func (c *commandTable) checkSampling(cmd *command.Command, before, after counters) {
	hasRead := after.reads > before.reads
	hasWritten := after.writes > before.writes
	switch {
	case cmd.Flags&command.ReadOnly != 0 && hasWritten:
		c.Errorf("%s was sampled as a write", cmd.Name)
	case !hasRead && !hasWritten:
		c.Errorf("%s was not sampled for the busiest keys", cmd.Name)
	}
}

// checkScope replaces one key of an example by one outside the scope.
func (c *commandTable) checkScope(example, key string) {
	example = strings.Replace(example, key, "foreign", 1)
	reply := c.send(freeToken, example, "free:")
	if !strings.HasPrefix(reply, "-NOPERM") || c.admin.Do("get", "foreign") != canary {
		c.Errorf("%s: got %s, want NOPERM and an unchanged key", example, reply)
	}
}

// checkQuota sends an example of which one key is missing. At the size limit, it must fail if and only if it
// otherwise adds a key. A command that moves a member may do so.
func (c *commandTable) checkQuota(cmd *command.Command, example string, keys []string, missing string) {
	if cmd.Role < token.Write {
		return
	}
	c.seed(cmd, "free:", keys, missing)
	c.send(freeToken, example, "free:")
	addsKey := c.admin.Do("exists", "free:a", "free:b") == fmt.Sprint(":", len(keys))
	c.seed(cmd, "full:", keys, missing)
	reply := c.send(fullToken, example, "full:")
	want := addsKey && !cmd.Has(command.Pops|command.Removes)
	if strings.Contains(reply, "has reached its limit") != want {
		c.Errorf("%s without %s at the size limit: got %s, want rejected=%t", example, missing, reply, want)
	}
}

func TestPipelinedRequestsDoNotShareTheReplyLimit(t *testing.T) {
	t.Parallel()
	const count = 90
	r := startRivals(t, head.Settings{})
	value := r.admin[0].StoreLargeField()
	c := r.admin[r.compete()]
	c.Send(slices.Repeat([]string{"hget large f"}, 2*count)...)
	c.WantLarge(slices.Repeat([]string{value}, 2*count)...)
	c.Send(slices.Repeat(append(nodetest.LargeBlock, "publish c m"), count)...)
	for i := range count {
		c.WantLarge("OK", "QUEUED", "QUEUED", fmt.Sprintf("[%d %s]", i+1, value), "0")
	}
}

func TestPipelineWaitsForItsReaderAndStopsWhenItsTokenIsRevoked(t *testing.T) {
	t.Parallel()
	const count = 24 // they fit into one read
	admin := "admin " + nodetest.AdminToken + "\n"
	n := runWithTokens(t, Config{}, admin+"write "+nodetest.ShopToken+"\n")
	n.createDatabase(t, head.Settings{})
	r := rivals{t: t, nodes: [2]*running{n.running}}
	observer, c := r.dial(0, nodetest.AdminToken), r.dial(0, nodetest.ShopToken)
	observer.StoreLargeField()
	c.Send(slices.Repeat([]string{"incr runs", "hmget large f f f"}, count)...)
	nodetest.Await(t, "the first command", func() bool { return observer.Do("exists", "runs") == "1" })
	cluster.Must(t, os.WriteFile(n.tokenFile, []byte(admin), 0o600))
	nodetest.Await(t, "the revocation", func() bool { return n.tokenLookup()(nodetest.ShopToken).Role < token.Write })
	replies := 0
	for replies < 2*count && !strings.HasPrefix(c.Next(), "-NOPERM") {
		replies++
	}
	if runs, _ := strconv.Atoi(observer.Do("get", "runs")); runs > count/2 || runs != (replies+1)/2 {
		t.Errorf("got %d runs of %d and %d replies, want only the runs before the socket was full", runs, count, replies)
	}
}

// A reply that waited for memory would keep its value, so the newer value shows that the command has waited instead.
func TestLargeReplyAfterSmallOnesIsNotKeptWithoutMemory(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	n.createDatabase(t, head.Settings{})
	reader, writer := n.DialDatabase(t), n.DialDatabase(t)
	older, newer := strings.Repeat("o", 500_000), strings.Repeat("n", 500_000)
	memory := n.limits.Responses
	nodetest.Await(t, "the value from after the wait", func() bool { // on a busy machine, the wait may time out
		writer.Do("set", "large", older)
		reader.Want("get missing", "nil")
		n.awaitFreeRequestMemory(t)
		cluster.Must(t, memory.Acquire(t.Context(), memory.Size()))
		before := n.databases.Engine.Stats()[9].Transactions
		reader.Send("get large")
		nodetest.Await(t, "the first run", func() bool { return n.databases.Engine.Stats()[9].Transactions > before })
		writer.Do("set", "large", newer)
		memory.Release(memory.Size())
		return reader.Next() == newer
	})
}

func TestPipelineWithAWriteIsNotRepeatedForLackOfMemory(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabase(t)
	c.Do("set", "large", strings.Repeat("v", 500_000))
	c.Want("get missing", "nil")
	n.awaitFreeRequestMemory(t)
	memory := n.limits.Responses
	cluster.Must(t, memory.Acquire(t.Context(), memory.Size()))
	c.Send("get large", "incr runs")
	c.WantNext("-...")
	increment := c.Next()
	memory.Release(memory.Size())
	if runs := c.Do("get", "runs"); strings.HasPrefix(increment, "-") != (runs == "nil") {
		t.Errorf("INCR replied %s, and the counter is %s", increment, runs)
	}
}

// runWithDatabase9 returns a single node with database 9.
func runWithDatabase9(t *testing.T) *running {
	r := run(t, Config{})
	r.createDatabase(t, head.Settings{})
	return r
}

func TestEventsNameMembersAndTheDatabaseOfAFlush(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.logger.Warn("cannot pull", "node", b.id, "error", "no reply from "+b.id)
	a.logger.Info("member changed state", "node", "former", "id", "0123456789abcdef")
	a.logger.Info("tombstones wait", "node", "0123456789abcdef")
	client := a.DialDatabase(t)
	client.Want("set k v", "OK")
	client.Want("flushdb", "OK")
	events := a.Ask(t, "GET", "/-/events?follow=0", "")
	for _, want := range []string{
		`{"error":"no reply from b","node":"b"}`, `{"node":"former"}`, `"db":"9","keys":"1"`,
	} {
		if !strings.Contains(events, want) {
			t.Errorf("want %s in %s", want, events)
		}
	}
}

func TestTrackingInvalidatesCachedKeys(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	awaitRoster(t, a, b)
	writer, reader := a.DialRedis(t), b.DialRedis(t)
	writer.Want("select 1", "+OK")
	reader.Want("hello 3", "server...", "select 1", "+OK", "client caching yes", "-ERR...", "client tracking on optin", "+OK")

	// Only the read after CLIENT CACHING is tracked, and only until the first change.
	long := strings.Repeat("é", 200)
	reader.Want("client caching yes", "+OK", "mget a "+long, "_ _", "get untracked", "_")
	writer.Want("set untracked 1", "+OK", "set a 1", "+OK", "set a 2", "+OK")
	wantMessages(reader, "invalidate a")
	writer.Want("set "+long+" 1", "+OK")
	wantMessages(reader, "invalidate "+long)

	// An invalidation must follow the reply, or the client would keep a value that nobody tracks. The reads of a block
	// are tracked only from EXEC on, so c has to be tracked before the block.
	reader.Want("client caching yes", "+OK", "get c", "_")
	reader.Want("client caching yes", "+OK", "multi", "+OK", "pttl b", "+QUEUED", "get c", "+QUEUED")
	writer.Want("set c 1", "+OK")
	reader.Want("ping", "+QUEUED", "exec", ":-2 1 +PONG")
	wantMessages(reader, "invalidate c")
	writer.Want("set b 1", "+OK")
	wantMessages(reader, "invalidate b")

	// A key that cannot be tracked must not stay cached.
	reader.Want("client tracking on optout", "+OK", "get "+long+long, "_")
	wantMessages(reader, "invalidate _")
	reader.Want("client caching no", "+OK", "get d", "_", "get e", "_", "del d", ":0", "del e", "invalidate e")
	wantMessages(reader, ":0")

	reader.Want("client tracking off", "+OK")
	if b.keyEvents.IsActive() || b.hub.HasSubscribers() {
		t.Error("the node still follows changes")
	}

	// Without a majority, the node may miss writes.
	reader.Want("client tracking on", "+OK", "get f", "_")
	a.Stop(t)()
	wantMessages(reader, "invalidate _")
}

func TestRedirectedTrackingCoversOtherNodesExpiriesAndFlushes(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{AnyKeys: true})
	awaitRoster(t, a, b)
	writer := a.DialRedis(t)
	for _, mode := range []string{"", " bcast noloop"} {
		reader, target := b.DialRedis(t), b.DialRedis(t)
		target.Want("hello 3", "server...")
		id := strings.TrimPrefix(target.Do("client", "id"), ":")
		reader.Want("select 1", "+OK", fmt.Sprint("client tracking on redirect ", id, mode), "+OK")

		reader.Want("get a", "$-1")
		a.Call(t, "PUT /2/plain 1").Want("20...")
		a.Call(t, "PUT /1/a 1").Want("20...")
		wantMessages(target, "invalidate a")
		for _, command := range []string{"flushdb", "flushall"} {
			reader.Want("get a", "1")
			writer.Want("select 1", "+OK", command, "+OK")
			if mode == "" {
				wantMessages(target, "invalidate a", "invalidate _")
			} else { // the sweep reports the key after the flush
				wantMessages(target, "invalidate _", "invalidate a")
			}
			nodetest.Await(t, "the sweep", func() bool { // it would invalidate the next read
				return !b.databases.Store.IsStored("1/a") && b.replication.AwaitObserved(t.Context()) == nil
			})
			reader.Want("get a", "$-1")
			writer.Want("set a 1", "+OK")
			wantMessages(target, "invalidate a")
		}

		reader.Want("get a", "1")
		writer.Want("pexpire a 1500", ":1")
		wantMessages(target, "invalidate a")
		if reader.Do("get", "a") == "1" { // on a slow machine, it may have expired already
			wantMessages(target, "invalidate a")
		}
	}
}

// wantMessages fails unless these are the next messages.
func wantMessages(c *nodetest.RedisClient, messages ...string) {
	c.T.Helper()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	for _, want := range messages {
		if got := c.ReadReply(); got != want {
			c.T.Fatalf("got %q, want %q", got, want)
		}
	}
}

// awaitRoster waits until each node has a settled roster of all nodes.
func awaitRoster(t *testing.T, nodes ...*running) {
	for _, n := range nodes {
		for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
			view := (&lifecycle.PubSubViews{Membership: n.membership}).Current()
			if len(view.Rosters) == 1 && len(view.Rosters[0]) == len(nodes) && len(view.Peers) == len(nodes)-1 {
				break
			}
			if time.Since(began) > time.Minute {
				t.Fatalf("the view is still %+v", view)
			}
		}
	}
}

func TestMessagesCrossNodesAndProtocols(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	awaitRoster(t, a, b)
	overRedis := b.DialRedis(t)
	overRedis.Want("subscribe news", "subscribe news :1")
	wantEvent := nodetest.SubscribeHTTP(t, b.NewClient(t, ""), client.Subscription{Pattern: "n*"})
	a.DialRedis(t).Want("publish news hello", ":2", "pubsub numsub news", "news :1", "pubsub numpat", ":1")
	wantMessages(overRedis, "message news hello")
	wantEvent(client.Received, "hello")
	publisher := a.NewClient(t, "")
	for _, data := range []string{"", "two\nlines", "\xff\x00", strings.Repeat("x", 1<<20)} {
		if receivers, err := publisher.Publish(t.Context(), "news", []byte(data)); receivers != 2 || err != nil {
			t.Fatalf("got %d and %v", receivers, err)
		}
		wantMessages(overRedis, "message news "+data)
		wantEvent(client.Received, data)
	}
	for target, status := range map[string]string{
		"POST /-/publish": "400", "GET /-/subscribe": "400", "GET /-/subscribe?channel=a&pattern=b": "400",
		"POST /-/publish?channel=-sdown": "403", "GET /-/subscribe?channel=" + strings.Repeat("x", pubsub.MaxChannel+1): "413",
	} {
		method, path, _ := strings.Cut(target, " ")
		if got := a.Ask(t, method, path, ""); !strings.HasPrefix(got, status) {
			t.Errorf("%.50s: got %s, want %s", target, got, status)
		}
	}
	if err := b.Drain(); err != nil {
		t.Fatal(err)
	}
	wantEvent(client.Disconnected, "")
	wantEvent(client.Subscribed, "")
}

func TestKeyspaceEventsFollowWritesThroughAnotherNode(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	awaitRoster(t, a, b)
	writer, sub := a.DialRedis(t), b.DialRedis(t)
	writer.Want("config set notify-keyspace-events Kg", "+OK", "config set notify-keyspace-events $xh", "+OK",
		"config set notify-keyspace-events Q", "-ERR CONFIG SET failed...", "select 1", "+OK")
	sub.Want("config get notify-keyspace-events", "notify-keyspace-events g$hxK",
		"psubscribe __keyspace@1__:*", "psubscribe __keyspace@1__:* :1")
	for _, step := range [][2]string{
		{"set é 1", "é set"},
		{"expire é 100", "é expire"},
		{"persist é", "é persist"},
		{"set é 2 ex 200", "é set,é expire"},
		{"set é 2 ex 100", "é expire"},
		{"incr é", "é set"},
		{"rename é k", "é rename_from,k set,k expire"},
		{"del missing é k", "k del"},
		{"hset h f v", "h hset"},
		{"set timer 1 px 100", "timer set,timer expire,timer expired"},
		{"exists timer", ""},
		{"set timer 2", "timer set"},
		{"del timer", "timer del"},
	} {
		if got := writer.Do(strings.Fields(step[0])...); strings.HasPrefix(got, "-") {
			t.Fatalf("%s: got %s", step[0], got)
		}
		for event := range strings.FieldsFuncSeq(step[1], func(c rune) bool { return c == ',' }) {
			wantMessages(sub, "pmessage __keyspace@1__:* __keyspace@1__:"+event)
		}
	}
	writer.Want("flushall", "+OK", "config get notify*", "notify-keyspace-events g$hxK")
	wantMessages(sub, "pmessage __keyspace@1__:* __keyspace@1__:h del")
}
