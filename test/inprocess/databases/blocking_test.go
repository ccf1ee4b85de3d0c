package databases

import (
	"fmt"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestAPushWakesWaitersOnAnotherNodeInOrder(t *testing.T) {
	t.Parallel()
	a, b := embedded.RunTwo(t, node.Config{})
	a.CreateDatabase(t)
	first := b.Block(t, "blpop other queue 0")
	second := b.Block(t, "blmove queue next left right 0")
	third := b.Block(t, "blmpop 0 1 queue left count 5")
	chained := a.Block(t, "brpop next 0")
	scored := b.Block(t, "bzpopmin scores 0")
	reader := b.Block(t, "xread block 0 streams events $")
	c := a.DialDatabase(t)
	c.Want("set scores wrong-type", "OK")
	c.Want("rpush queue 1 2 3 4", "4")
	first.WantNext("[queue 1]")
	second.WantNext("2")
	third.WantNext("[queue [3 4]]")
	chained.WantNext("[next 2]")
	c.WantExec("[1 1 5-1]", "del scores", "zadd scores 7 member", "xadd events 5-1 f v")
	scored.WantNext("[scores member 7]")
	reader.WantNext("[[events [[5-1 [f v]]]]]")
}

func TestBlockingCommandsInPipelinesTransactionsAndScripts(t *testing.T) {
	t.Parallel()
	a := embedded.Run(t, node.Config{})
	a.CreateDatabase(t)
	c := a.DialDatabase(t)
	c.WantExec("[nil nil]", "blpop queue 0", "brpoplpush queue other 0")
	c.Want(`eval "return redis.call('brpop', 'queue', 0)" 0`, "nil")
	c.Want("blpop queue 0.05", "nil")
	c.Want("blpop queue -1", "-ERR timeout is negative")
	c.Send("incr n", "blpop queue 0", "incr n")
	c.WantNext("1")
	a.AwaitWaiters(t, 1)
	c.Send("incr n")
	a.DialDatabase(t).WantExec("[1 1]", "get n", "lpush queue job")
	c.WantNext("[queue job]")
	c.WantNext("2")
	c.WantNext("3")
}

func TestWaitersAreReleasedWithoutTakingElements(t *testing.T) {
	t.Parallel()
	a, b := embedded.RunTwo(t, node.Config{})
	a.CreateDatabase(t)
	_ = a.Block(t, "brpop queue 0").Close()
	a.AwaitWaiters(t, 0)
	drained := b.Block(t, "brpop queue 0")
	if err := b.Drain(); err != nil {
		t.Fatal(err)
	}
	drained.WantNext("closed")
	c := a.DialDatabase(t)
	c.Want("lpush queue job", "1")
	c.Want("llen queue", "1")
	isolated := a.Block(t, "brpop empty 0")
	b.End()
	isolated.WantNext("closed")
}

func TestPopsAreRedeliveredUnlessDeliveredOrDeleted(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("acknowledgements are tracked only on Linux")
	}
	t.Parallel()
	a := embedded.Run(t, node.Config{})
	a.CreateRedeliveringDatabase(t)
	c := a.DialDatabase(t)
	c.Want("rpush queue 1 2 3 4 5", "5")
	c.Want("blpop queue 0", "[queue 1]")
	a.AwaitHolds(t, 0)
	c.Want("rpush deleted job", "1")
	c.Want("zadd scores 1.5 member", "1")
	c.Want("expire scores 1000", "1")
	c.Do("rpush", "large", strings.Repeat("x", 500_000))

	// This client reads nothing, so its machine never acknowledges the end of the replies.
	stuck := a.DialDatabase(t)
	_ = stuck.Conn.(*net.TCPConn).SetReadBuffer(4096)
	stuck.Send("rpop large", "lpop queue 2", "lmpop 1 queue left", "rpop deleted", "zpopmin scores")
	a.AwaitHolds(t, 5)
	c.Want("del deleted", "0")
	a.AwaitHolds(t, 0)
	c.Want("lrange queue 0 -1", "[2 3 4 5]")
	c.Want("zrange scores 0 -1 withscores", "[member 1.5]")
	c.Want("ttl scores", "9...")
	c.Want("llen large", "1")
	c.Want("exists deleted", "0")
}

func TestRedeliveryCoversOnlyJobsByDefault(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("acknowledgements are tracked only on Linux")
	}
	t.Parallel()
	for setting, want := range map[string]string{"": "3", "?redeliver=false": "0"} {
		t.Run("setting "+setting, func(t *testing.T) {
			t.Parallel()
			a := embedded.Run(t, node.Config{})
			a.AwaitStatus(t, nodetest.AdminToken, "PUT /-/databases/9"+setting, http.StatusOK)
			c := a.DialDatabase(t)
			c.Do("rpush", "large", strings.Repeat("x", 500_000))
			c.Do("rpush", "queue:default", `{"class":"Job","jid":"1"}`)
			c.Do("rpush", "celery", `{"body":"","properties":{"delivery_tag":"1","delivery_info":{}}}`)
			c.Want("rpush rq:queue:default 1", "1")
			c.Want("rpush queue:tokens 1", "1")
			c.Do("rpush", "queue:mixed", `{"class":"Job","jid":"2"}`, "token")

			// This client reads nothing, so its machine never acknowledges the end of the replies.
			stuck := a.DialDatabase(t)
			_ = stuck.Conn.(*net.TCPConn).SetReadBuffer(4096)
			stuck.Send("rpop large", "lpop queue:tokens", "lpop queue:mixed 2",
				"rpop queue:default", "lmpop 1 celery right", "lpop rq:queue:default", "set done 1")
			nodetest.Await(t, "the pops", func() bool { return c.Do("exists", "done") == "1" })
			a.AwaitHolds(t, 0)
			c.Want("exists queue:default celery rq:queue:default", want)
			c.Want("exists queue:tokens queue:mixed large", "0")
		})
	}
}

func TestARevokedTokenReleasesItsWaiter(t *testing.T) {
	t.Parallel()
	const admin = "admin " + nodetest.AdminToken + "\n"
	n := embedded.RunShared(t, admin+"write "+nodetest.ShopToken+" db=9\n")
	n.CreateDatabase(t)
	waiter := nodetest.DatabaseClient{RedisClient: n.DialAs(t, nodetest.ShopToken)}
	waiter.Send("brpop queue 0")
	n.AwaitWaiters(t, 1)
	n.Reload(t, admin)
	n.DialAs(t, nodetest.AdminToken).Want("select 9", "+OK", "lpush queue job", ":1", "llen queue", ":1")
	waiter.WantNext("-NOPERM ...")
}

// Tools that wait for blocked_clients rely on the counted clients being served before later ones.
func TestInfoCountsAWaiterOnceItHasItsPlace(t *testing.T) {
	t.Parallel()
	a := embedded.Run(t, node.Config{})
	a.CreateDatabase(t)
	operator := a.DialDatabase(t)
	awaitBlocked := func(count int) {
		t.Helper()
		line := fmt.Sprintf("blocked_clients:%d\r\n", count)
		nodetest.Await(t, line, func() bool { return strings.Contains(operator.Do("info", "clients"), line) })
	}
	waiters := make([]nodetest.DatabaseClient, 10)
	for i := range waiters {
		waiters[i] = a.DialDatabase(t)
		waiters[i].Send("blpop queue 0")
		awaitBlocked(i + 1)
	}
	operator.Want("rpush queue 0 1 2 3 4 5 6 7 8 9", "10")
	for i, waiter := range waiters {
		waiter.WantNext(fmt.Sprintf("[queue %d]", i))
	}
	awaitBlocked(0)
}
