package node

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/token"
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
