package databases

import (
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestAFlushAfterARejectedSelectDeletesNothing(t *testing.T) {
	t.Parallel()
	const blocked = "-NOPERM nothing was flushed..."
	for _, isCreated := range []bool{false, true} {
		n := embedded.RunShared(t, nodetest.SharedTokens)
		if isCreated {
			n.AwaitStatus(t, nodetest.AdminToken, "PUT /-/databases/1?atomic=true", 200)
		}
		for _, start := range [][]string{
			{"auth " + nodetest.ShopToken, "select 2"},
			{"auth " + nodetest.ShopToken, "select 2", "auth " + nodetest.ShopToken},
			{"auth " + nodetest.ShopToken, "select 2", "hello 2 auth default " + nodetest.ShopToken},
			{"auth " + nodetest.ShopToken, "select 2", "select 0"},
			{"auth " + nodetest.ShopToken, "multi", "select 2", "flushdb", "exec"},
			{"select 2", "auth " + nodetest.ShopToken},
			{"auth " + nodetest.AdminToken, "select 1", "select 10000"},
			{"auth " + nodetest.AdminToken, "select 1", "select cache"},
		} {
			t.Log(isCreated, start)
			n.DialAs(t, nodetest.ShopToken).Want("rpush jobs a", ":1")
			c := n.DialRedis(t)
			for _, command := range start {
				c.Do(strings.Fields(command)...)
			}
			c.Want("flushdb", blocked, "flushall async", blocked, "multi", "+OK", "flushdb", "+QUEUED", "exec", "-...")
			c.Want("eval redis.call('flushdb') 0", "-...", "rpush jobs b", ":2")
			c.Want("select 1", "+OK", "flushdb", "+OK", "llen jobs", ":0")
		}
		n.DialAs(t, nodetest.ShopToken).Want("select 0", "-NOPERM...", "flushdb", "+OK")
	}
}

func TestKeyspaceEventsHaveWholeNames(t *testing.T) {
	t.Parallel()
	a, b := embedded.RunTwo(t, node.Config{})
	a.CreateDatabase(t)
	c := a.DialDatabase(t)
	c.Want("config set notify-keyspace-events KA", "OK")
	subscriber := b.DialDatabase(t)
	subscriber.Want("psubscribe __key*", "...")
	for _, step := range [][3]string{{"set", " 1", "OK"}, {"del", "", "1"}, {"set", " 2", "OK"}} {
		c.Want(step[0]+" "+nodetest.LongName+step[1], step[2])
		if got, want := subscriber.Next(), "[pmessage __key* __keyspace@9__:"+nodetest.LongName+" "+step[0]+"]"; got != want {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
}

func TestCommandsOnSeveralKeys(t *testing.T) {
	t.Parallel()
	a, b := embedded.RunTwo(t, node.Config{})
	a.CreateDatabase(t)
	x := a.DialDatabase(t)
	y := b.DialDatabase(t)
	x.Want("msetnx a 1 b 2", "1")
	y.Want("msetnx b 3 c 4", "0")
	x.Want("mget a b c", "[1 2 nil]")
	y.Want("rename a c", "OK")
	x.Want("renamenx b c", "0")
	y.Want("copy c d", "1")
	x.Want("copy c d db 3", "-CROSSSLOT ...")
	x.Want("bitop or e b c", "1")
	y.Want("get e", "3")
	x.Want("rpush from 1 2", "2")
	y.Want("lmove from to left right", "1")
	y.Want("lmove from e left right", "-WRONGTYPE ...")
	for _, line := range []string{"bitop or e from", "blpop e 0", "bzpopmax from 0", "blmpop 0 1 e left", "brpoplpush e to 0"} {
		y.Want(line, "-WRONGTYPE ...")
	}
	x.Want("lrange from 0 -1", "[2]")
	x.Want("dbsize", "6")
	y.Want("keys *", "[b c d e from to]")
	x.Want(`eval "redis.call('del', 'b', 'c'); redis.call('set', 'z', 1); return redis.call('keys', '?')" 0`, "[d e z]")
	y.WantExec("[OK PONG OK [only] 1]", "flushdb", "ping", "set only 1", "keys *", "dbsize")
	x.Want("randomkey", "only")
	x.WantExec("-CROSSSLOT ...", "set lost 1", "select 3")
	x.Want("exists lost", "0")
}

func TestErrorsKeepEarlierWritesAndLimitsKeepNone(t *testing.T) {
	t.Parallel()
	a := embedded.Run(t, node.Config{Memory: nodetest.SmallNode})
	a.CreateDatabase(t)
	c := a.DialDatabase(t)
	c.WantExec("[OK -WRONGTYPE ... 2]", "set a 1", "lpush a x", "incr a")
	c.Want(`eval "redis.call('incr', 'a'); error('stop')" 0`, "-ERR ...")
	c.Want("get a", "3")
	c.Fill("hash", 500)
	// The commands of one pipeline share a round, so the rollback must spare the others.
	c.Send("hset hash before 1",
		`eval "redis.call('hset', 'hash', 'lost', 1); for i = 1, 20 do redis.pcall('setrange', i, 1e6, 'x') end" 0`,
		`eval "redis.call('incr', 'a'); redis.call('del', 'hash'); while true do string.rep('x', 1e7) end" 0`,
		"hset hash after 1")
	c.WantNext("1")
	c.WantNext("-TOOLARGE ...")
	c.WantNext(nodetest.Unserved + "the script exceeded its memory limit...")
	c.WantNext("1")
	c.WantExec("-TOOLARGE ...", "flushdb", "setrange big 2000000 x")
	c.Want("hmget hash before lost after", "[1 nil 1]")
	c.Want("hlen hash", "502")
	c.Want("get a", "3")
	c.Want("dbsize", "2")
}

func TestWatchCoversAllKeys(t *testing.T) {
	t.Parallel()
	a, b := embedded.RunTwo(t, node.Config{})
	a.CreateDatabase(t)
	watcher := a.DialDatabase(t)
	rival := b.DialDatabase(t)
	for change, want := range map[string]string{
		"get b":       "[OK]",
		"set other 1": "[OK]",
		"set b 2":     "nil",
		"expire b 99": "nil",
		"flushdb":     "nil",
		`eval "redis.call('set', 'missing', 1); redis.call('del', 'missing')" 0`: "nil",
	} {
		watcher.Want("mset a 1 b 2", "OK")
		watcher.Want("watch a b missing", "OK")
		rival.Want(change, "...")
		watcher.WantExec(want, "set result 1")
	}
}

func TestTransfersKeepTheirTotal(t *testing.T) {
	t.Parallel()
	nodes := embedded.RunCluster(t, node.Config{}, "a", "b", "c")
	nodes[0].CreateDatabase(t)
	const total = "local sum = 0; for i = 0, 9 do sum = sum + (redis.call('get', i) or 0) end return sum"
	var clients sync.WaitGroup
	for n := range 9 {
		c := nodes[n%3].DialDatabase(t)
		clients.Go(func() {
			for i := range 30 {
				c.WantExec("[...]", fmt.Sprint("incr ", n), fmt.Sprint("decr ", i%10), "incr transfers")
				if got := c.Do("eval_ro", total, "0"); got != "0" {
					t.Errorf("total: got %s, want 0", got)
				}
			}
		})
	}
	clients.Wait()
	nodes[1].DialDatabase(t).Want("get transfers", "270")
}

func TestMessagesAndNotificationsFollowTheCommit(t *testing.T) {
	t.Parallel()
	a, b := embedded.RunTwo(t, node.Config{Memory: nodetest.SmallNode})
	a.CreateDatabase(t)
	c := a.DialDatabase(t)
	c.Want("config set notify-keyspace-events KA", "OK")
	subscriber := b.DialDatabase(t)
	subscriber.Want("subscribe news", "...")
	subscriber.Want("subscribe __keyspace@9__:key", "...")
	c.Want(`eval "redis.call('publish', 'news', 'lost'); redis.call('setrange', 'a', 2e6, 'x')" 0`, "-TOOLARGE ...")
	c.WantExec("[1 nil 1]", "publish news first", `eval "redis.call('publish', 'news', 'second')" 0`, "incr a")
	c.Want("set key 1", "OK")
	c.Want("rename key other", "OK")
	c.Want("set key 1 px 300", "OK")
	for _, want := range []string{"first", "second", "set", "rename_from", "set", "expire", "expired"} {
		subscriber.WantNext("[message ... " + want + "]")
	}
}

func TestAJoiningNodeDoesNotWriteToADatabaseThatMayExist(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	n := embedded.Run(t, node.Config{Join: []string{silent.Addr().String()}, JoinOnly: true, AnyKeys: true})
	for path, want := range map[string]string{"/plain?w=1": "201", "/9/key?w=1": "503"} {
		if got := n.Ask(t, "PUT", path, "value"); !strings.HasPrefix(got, want) {
			t.Errorf("PUT %s: got %s, want %s", path, got, want)
		}
	}
}

// This test is not parallel. With the race detector and a share of the CPU, its transaction over thousands of expired
// keys takes longer than the nodes' timeouts.
func TestRandomKeySkipsExpiredKeys(t *testing.T) {
	a, b := embedded.RunTwo(t, node.Config{})
	a.CreateDatabase(t)
	c, other := a.DialDatabase(t), b.DialDatabase(t)
	c.Want("set z 1", "OK")
	c.Want(`eval "for i = 1, 5000 do redis.call('set', 'k' .. i, 1, 'px', 1) end return 1" 0`, "1")
	nodetest.Await(t, "the expiry", func() bool { return c.Do("keys", "*") == "[z]" })
	other.Want("randomkey", "z")
	c.WantExec("[z 1 nil]", "randomkey", "del z", "randomkey")
	other.Want("randomkey", "nil")
}

func TestRandomKeyFindsAKeyThatIsBeingRenamed(t *testing.T) {
	t.Parallel()
	a, b := embedded.RunTwo(t, node.Config{})
	a.CreateDatabase(t)
	c, other := a.DialDatabase(t), b.DialDatabase(t)
	c.Want("set a 1", "OK")
	for range 100 {
		c.Send("rename a z", "rename z a")
		if got := other.Do("randomkey"); got != "a" && got != "z" {
			t.Fatalf("got %s, want a or z", got)
		}
		c.WantNext("OK")
		c.WantNext("OK")
	}
}
