package node

import (
	"fmt"
	"net"
	"runtime"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
)

// block sends a blocking command on a new connection, and waits until it has found nothing.
func (r *running) block(t *testing.T, line string) databaseClient {
	t.Helper()
	c := r.dialDatabase(t)
	before := r.databases.Engine.Stats()[9].Waiters
	c.send(line)
	r.awaitWaiters(t, before+1)
	r.dialDatabase(t).want("exists nothing", "0")
	return c
}

func (r *running) awaitWaiters(t *testing.T, want int64) {
	t.Helper()
	awaitTrue(t, fmt.Sprint(want, " waiters"), func() bool { return r.databases.Engine.Stats()[9].Waiters == want })
}

func (r *running) awaitHolds(t *testing.T, want int) {
	t.Helper()
	awaitTrue(t, fmt.Sprint(want, " holds"), func() bool {
		info, err := r.databases.Catalogue.Info(t.Context(), 9)
		return err == nil && info.Held == want
	})
}

func TestAPushWakesWaitersOnAnotherNodeInOrder(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	first := b.block(t, "blpop other queue 0")
	second := b.block(t, "blmove queue next left right 0")
	third := b.block(t, "blmpop 0 1 queue left count 5")
	chained := a.block(t, "brpop next 0")
	scored := b.block(t, "bzpopmin scores 0")
	reader := b.block(t, "xread block 0 streams events $")
	c := a.dialDatabase(t)
	c.want("set scores wrong-type", "OK")
	c.want("rpush queue 1 2 3 4", "4")
	first.wantNext("[queue 1]")
	second.wantNext("2")
	third.wantNext("[queue [3 4]]")
	chained.wantNext("[next 2]")
	c.wantExec("[1 1 5-1]", "del scores", "zadd scores 7 member", "xadd events 5-1 f v")
	scored.wantNext("[scores member 7]")
	reader.wantNext("[[events [[5-1 [f v]]]]]")
}

func TestBlockingCommandsInPipelinesTransactionsAndScripts(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.dialDatabase(t)
	c.wantExec("[nil nil]", "blpop queue 0", "brpoplpush queue other 0")
	c.want(`eval "return redis.call('brpop', 'queue', 0)" 0`, "nil")
	c.want("blpop queue 0.05", "nil")
	c.want("blpop queue -1", "-ERR timeout is negative")
	c.send("incr n", "blpop queue 0", "incr n")
	c.wantNext("1")
	a.awaitWaiters(t, 1)
	c.send("incr n")
	a.dialDatabase(t).wantExec("[1 1]", "get n", "lpush queue job")
	c.wantNext("[queue job]")
	c.wantNext("2")
	c.wantNext("3")
}

func TestWaitersAreReleasedWithoutTakingElements(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	_ = a.block(t, "brpop queue 0").Close()
	a.awaitWaiters(t, 0)
	drained := b.block(t, "brpop queue 0")
	if err := b.Drain(); err != nil {
		t.Fatal(err)
	}
	drained.wantNext("closed")
	c := a.dialDatabase(t)
	c.want("lpush queue job", "1")
	c.want("llen queue", "1")
	isolated := a.block(t, "brpop empty 0")
	b.end()
	isolated.wantNext("closed")
}

func TestWaitersOnTheProducersNodeDoNotStarveOthers(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	remote := b.block(t, "brpop queue 0")
	for range 2 {
		local := a.block(t, "brpop queue 0")
		go func() { // ends when the connection closes
			for reply := local.next(); reply == "[queue job]"; {
				reply = local.do("brpop", "queue", "0")
			}
		}()
	}
	producer := a.dialDatabase(t)
	awaitTrue(t, "the remote waiter's turn", func() bool {
		a.awaitWaiters(t, 2)
		producer.want("lpush queue job", "...")
		return b.databases.Engine.Stats()[9].Waiters == 0
	})
	remote.wantNext("[queue job]")
}

func TestPopsAreRedeliveredUnlessDeliveredOrDeleted(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("acknowledgements are tracked only on Linux")
	}
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{Redeliver: true})
	c := a.dialDatabase(t)
	c.want("rpush queue 1 2 3 4 5", "5")
	c.want("blpop queue 0", "[queue 1]")
	a.awaitHolds(t, 0)
	c.want("rpush deleted job", "1")
	c.want("zadd scores 1.5 member", "1")
	c.want("expire scores 1000", "1")
	c.do("rpush", "large", strings.Repeat("x", 500_000))

	// This client reads nothing, so its machine never acknowledges the end of the replies.
	stuck := a.dialDatabase(t)
	_ = stuck.Conn.(*net.TCPConn).SetReadBuffer(4096)
	stuck.send("rpop large", "lpop queue 2", "lmpop 1 queue left", "rpop deleted", "zpopmin scores")
	a.awaitHolds(t, 5)
	c.want("del deleted", "0")
	a.awaitHolds(t, 0)
	c.want("lrange queue 0 -1", "[2 3 4 5]")
	c.want("zrange scores 0 -1 withscores", "[member 1.5]")
	c.want("ttl scores", "9...")
	c.want("llen large", "1")
	c.want("exists deleted", "0")
}

func TestARevokedTokenReleasesItsWaiter(t *testing.T) {
	t.Parallel()
	const admin = "admin " + adminToken + "\n"
	n := runShared(t, admin+"write "+shopToken+" db=9\n")
	n.createDatabase(t, head.Settings{})
	waiter := databaseClient{n.dialAs(t, shopToken)}
	waiter.send("brpop queue 0")
	n.awaitWaiters(t, 1)
	n.reload(t, admin)
	n.dialAs(t, adminToken).want("select 9", "+OK", "lpush queue job", ":1", "llen queue", ":1")
	waiter.wantNext("-NOPERM ...")
}

func TestHoldsSurviveEditsButNotDeletionsByPrefix(t *testing.T) {
	t.Parallel()
	n := runShared(t, sharedTokens+"write "+cacheToken+" prefix=9/part\n")
	n.createDatabase(t, head.Settings{Redeliver: true})
	n.transact(t, func(tx *engine.Tx) {
		for _, key := range []string{"9/jobs", "9/http1", "9/part1"} {
			tx.Hold(key, []byte("invalid, so it is never redelivered"), 0)
		}
	})
	wantHolds := func(want int) {
		t.Helper()
		if info, err := n.databases.Catalogue.Info(t.Context(), 9); err != nil || info.Held != want {
			t.Errorf("got %d holds and error %v, want %d", info.Held, err, want)
		}
	}
	outside := n.dialAs(t, adminToken)
	outside.want("select 9", "+OK", "lpush jobs x", ":1", "lpush jobs y", ":2")
	wantHolds(3)
	t.Log(n.askAs(t, adminToken, "DELETE", "/-/keys?prefix=9/http", ""))
	wantHolds(2)
	n.dialDatabaseAs(t, cacheToken).wantExec("[OK]", "flushdb")
	wantHolds(1)
	outside.want("del jobs", ":1")
	wantHolds(0)
}

// Tools that wait for blocked_clients rely on the counted clients being served before later ones.
func TestInfoCountsAWaiterOnceItHasItsPlace(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	operator := a.dialDatabase(t)
	awaitBlocked := func(count int) {
		t.Helper()
		line := fmt.Sprintf("blocked_clients:%d\r\n", count)
		awaitTrue(t, line, func() bool { return strings.Contains(operator.do("info", "clients"), line) })
	}
	waiters := make([]databaseClient, 10)
	for i := range waiters {
		waiters[i] = a.dialDatabase(t)
		waiters[i].send("blpop queue 0")
		awaitBlocked(i + 1)
	}
	operator.want("rpush queue 0 1 2 3 4 5 6 7 8 9", "10")
	for i, waiter := range waiters {
		waiter.wantNext(fmt.Sprintf("[queue %d]", i))
	}
	awaitBlocked(0)
}
