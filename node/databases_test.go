package node

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/resptest"
)

// createDatabase creates database 9.
func (r *running) createDatabase(t testing.TB, settings head.Settings) {
	t.Helper()
	awaitTrue(t, "a ready node", func() bool { return r.status.Ready() == nil })
	// On a busy machine, a member can miss a deadline. Create is idempotent.
	awaitTrue(t, "the creation of database 9", func() bool {
		_, err := r.databases.Catalogue.Create(t.Context(), 9, settings)
		if err != nil {
			t.Logf("cannot create database 9 yet: %v", err)
			time.Sleep(time.Second)
		}
		return err == nil
	})
}

// databaseClient is a connection to database 9.
type databaseClient struct{ *redisClient }

func (r *running) dialDatabase(t testing.TB) databaseClient {
	t.Helper()
	c := databaseClient{r.dialRedis(t)}
	_ = c.SetDeadline(time.Now().Add(3 * time.Minute))
	c.want("select 9", "OK")
	return c
}

// send sends inline commands without reading their replies.
func (c databaseClient) send(lines ...string) {
	c.t.Helper()
	if _, err := io.WriteString(c, strings.Join(lines, "\r\n")+"\r\n"); err != nil {
		c.t.Error(err)
	}
}

// next returns the next reply, such as "OK", "nil", "-ERR ..." or "[a 1]". It returns "closed" at the end.
func (c databaseClient) next() string {
	reply, err := resptest.Read(c.in)
	if errors.Is(err, io.EOF) {
		return "closed"
	} else if err != nil {
		return "-" + err.Error()
	}
	return plainReply(reply)
}

func plainReply(r resptest.Reply) string {
	switch {
	case r.Null:
		return "nil"
	case r.Kind == '-':
		return "-" + r.Text
	case r.Items == nil:
		return r.Text
	}
	var items []string
	for _, item := range r.Items {
		items = append(items, plainReply(item))
	}
	return fmt.Sprint(items)
}

// wantNext checks the next reply. "..." in want matches any text.
func (c databaseClient) wantNext(want string) {
	c.t.Helper()
	if got := c.next(); !matchesReply(got, want) {
		c.t.Errorf("got %.300s, want %s", got, want)
	}
}

// matchesReply reports whether got equals want, in which "..." stands for any text.
func matchesReply(got, want string) bool {
	start, end, isPattern := strings.Cut(want, "...")
	return got == want || isPattern && strings.HasPrefix(got, start) && strings.HasSuffix(got, end)
}

func (c databaseClient) want(line, want string) {
	c.t.Helper()
	c.send(line)
	c.wantNext(want)
	if want == "OK" && (strings.HasPrefix(line, "select ") || strings.HasPrefix(line, "auth ")) {
		c.setup = append(c.setup, line)
	}
}

func (c databaseClient) do(args ...string) string {
	_, _ = c.Write(redis.AppendCommand(nil, args...)) // the read reports an error
	return c.next()
}

// wantExec runs commands in a transaction, and checks the reply to EXEC.
func (c databaseClient) wantExec(want string, lines ...string) {
	c.t.Helper()
	c.want("multi", "OK")
	for _, line := range lines {
		c.want(line, "QUEUED")
	}
	c.want("exec", want)
}

// fill adds the fields 0 to count-1 to a hash.
func (c databaseClient) fill(key string, count int) {
	c.t.Helper()
	script := "for i = 0, ARGV[1] - 1 do redis.call('hset', KEYS[1], i, string.rep('v', 200)) end return 1"
	if got := c.do("eval", script, "1", key, fmt.Sprint(count)); got != "1" {
		c.t.Fatal(got)
	}
}

func awaitTrue(t testing.TB, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timeout while waiting for %s", what)
		}
	}
}

// countRecords returns the number of live records with a prefix, including internal ones.
func (r *running) countRecords(prefix string) (count int) {
	for key, meta := range r.store.Scan("") {
		if strings.HasPrefix(key, prefix) && !meta.Deleted {
			count++
		}
	}
	return count
}

func TestCommandsOnSeveralKeys(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	x := a.dialDatabase(t)
	y := b.dialDatabase(t)
	x.want("msetnx a 1 b 2", "1")
	y.want("msetnx b 3 c 4", "0")
	x.want("mget a b c", "[1 2 nil]")
	y.want("rename a c", "OK")
	x.want("renamenx b c", "0")
	y.want("copy c d", "1")
	x.want("copy c d db 3", "-CROSSSLOT ...")
	x.want("bitop or e b c", "1")
	y.want("get e", "3")
	x.want("rpush from 1 2", "2")
	y.want("lmove from to left right", "1")
	y.want("lmove from e left right", "-WRONGTYPE ...")
	for _, line := range []string{"bitop or e from", "blpop e 0", "bzpopmax from 0", "blmpop 0 1 e left", "brpoplpush e to 0"} {
		y.want(line, "-WRONGTYPE ...")
	}
	x.want("lrange from 0 -1", "[2]")
	x.want("dbsize", "6")
	y.want("keys *", "[b c d e from to]")
	x.want(`eval "redis.call('del', 'b', 'c'); redis.call('set', 'z', 1); return redis.call('keys', '?')" 0`, "[d e z]")
	y.wantExec("[OK PONG OK [only] 1]", "flushdb", "ping", "set only 1", "keys *", "dbsize")
	x.want("randomkey", "only")
	x.wantExec("-CROSSSLOT ...", "set lost 1", "select 3")
	x.want("exists lost", "0")
}

func TestErrorsKeepEarlierWritesAndLimitsKeepNone(t *testing.T) {
	t.Parallel()
	a := run(t, Config{Memory: smallNode})
	a.createDatabase(t, head.Settings{})
	c := a.dialDatabase(t)
	c.wantExec("[OK -WRONGTYPE ... 2]", "set a 1", "lpush a x", "incr a")
	c.want(`eval "redis.call('incr', 'a'); error('stop')" 0`, "-ERR ...")
	c.want("get a", "3")
	c.fill("hash", 500)
	// The commands of one pipeline share a round, so the rollback must spare the others.
	c.send("hset hash before 1",
		`eval "redis.call('hset', 'hash', 'lost', 1); for i = 1, 20 do redis.pcall('setrange', i, 1e6, 'x') end" 0`,
		`eval "redis.call('incr', 'a'); redis.call('del', 'hash'); while true do string.rep('x', 1e7) end" 0`,
		"hset hash after 1")
	c.wantNext("1")
	c.wantNext("-TOOLARGE ...")
	c.wantNext(unserved + "the script exceeded its memory limit...")
	c.wantNext("1")
	c.wantExec("-TOOLARGE ...", "flushdb", "setrange big 2000000 x")
	c.want("hmget hash before lost after", "[1 nil 1]")
	c.want("hlen hash", "502")
	c.want("get a", "3")
	c.want("dbsize", "2")
}

func TestWatchCoversAllKeys(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	watcher := a.dialDatabase(t)
	rival := b.dialDatabase(t)
	for change, want := range map[string]string{
		"get b":       "[OK]",
		"set other 1": "[OK]",
		"set b 2":     "nil",
		"expire b 99": "nil",
		"flushdb":     "nil",
		`eval "redis.call('set', 'missing', 1); redis.call('del', 'missing')" 0`: "nil",
	} {
		watcher.want("mset a 1 b 2", "OK")
		watcher.want("watch a b missing", "OK")
		rival.want(change, "...")
		watcher.wantExec(want, "set result 1")
	}
}

func TestTransfersKeepTheirTotal(t *testing.T) {
	t.Parallel()
	nodes := runCluster(t, Config{}, "a", "b", "c")
	nodes[0].createDatabase(t, head.Settings{})
	const total = "local sum = 0; for i = 0, 9 do sum = sum + (redis.call('get', i) or 0) end return sum"
	var clients sync.WaitGroup
	for n := range 9 {
		c := nodes[n%3].dialDatabase(t)
		clients.Go(func() {
			for i := range 30 {
				c.wantExec("[...]", fmt.Sprint("incr ", n), fmt.Sprint("decr ", i%10), "incr transfers")
				if got := c.do("eval_ro", total, "0"); got != "0" {
					t.Errorf("total: got %s, want 0", got)
				}
			}
		})
	}
	clients.Wait()
	nodes[1].dialDatabase(t).want("get transfers", "270")
}

func TestKeysOfADatabaseAreReachableOverHTTPButNotFromDatabaseZero(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.dialDatabase(t)
	wantHTTP := func(method, path, body, want string) {
		t.Helper()
		if got := b.ask(t, method, path, body); !strings.HasPrefix(got, want) {
			t.Errorf("%s %s: got %s, want %s", method, path, got, want)
		}
	}
	c.want("set n 1", "OK")
	wantHTTP("GET", "/9/n", "", "200 1")
	wantHTTP("PUT", "/9/n?w=1", "5", "20")
	c.want("incr n", "6")
	zero := b.dialDatabase(t)
	zero.want("select 0", "OK")
	zero.want("incr 9/n", "1")
	zero.want("flushdb", "OK")
	wantHTTP("PUT", "/9/m", "1", "201")
	c.want("mget n m", "[6 1]")
	wantHTTP("DELETE", "/9/m", "", "204")
	c.want("mset p1 1 p2 2", "OK")
	deleted, _, err := b.router.DeletePrefix(t.Context(), replication.PrefixDeletion{Prefix: "9/p"})
	if err != nil || deleted.Keys != 2 {
		t.Errorf("delete by prefix: got %+v, %v", deleted, err)
	}
	c.want("dbsize", "1")
	zero.want("flushall", "OK")
	c.want("msetnx n 1 m 1", "1")
}

func TestPagesAreReclaimed(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	a.createDatabase(t, head.Settings{})
	c := a.dialDatabase(t)
	for _, removal := range []string{"del big", "pexpire big 50", "set big text", "flushdb"} {
		c.fill("first", 500)
		c.want("rename first big", "OK")
		c.want("keys *", "[big]")
		c.want("hlen big", "500")
		if a.countRecords(replication.PagePrefix) < 10 {
			t.Fatal("the hash has no pages")
		}
		c.want(removal, "...")
		awaitTrue(t, "the sweep after "+removal, func() bool { return a.countRecords(replication.InternalPrefix) == 1 })
	}
}

func TestCreatingAndDroppingADatabase(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{AnyKeys: true})
	c := b.dialDatabase(t)
	b.call(t, "PUT /9/key 1").want("201")
	if _, err := a.databases.Catalogue.Create(t.Context(), 9, head.Settings{}); !errors.Is(err, errkind.ErrDatabaseState) {
		t.Errorf("create with a key: got %v", err)
	}
	b.call(t, "DELETE /9/key").want("204")
	for _, want := range []bool{true, false} {
		if isNew, err := a.databases.Catalogue.Create(t.Context(), 9, head.Settings{}); isNew != want || err != nil {
			t.Errorf("create: got %t, %v, want %t", isNew, err, want)
		}
	}
	c.fill("key", 500)
	if err := a.databases.Catalogue.Drop(t.Context(), 9, false); !errors.Is(err, errkind.ErrDatabaseState) {
		t.Errorf("drop with a key: got %v", err)
	}
	if err := a.databases.Catalogue.Drop(t.Context(), 9, true); err != nil {
		t.Fatal(err)
	}
	awaitTrue(t, "empty stores", func() bool { return a.countRecords("")+b.countRecords("") == 0 })
	c.want("msetnx key 1 other 2", "1")
	a.dialDatabase(t).want("dbsize", "2")
}

func TestMessagesAndNotificationsFollowTheCommit(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{Memory: smallNode})
	a.createDatabase(t, head.Settings{})
	c := a.dialDatabase(t)
	c.want("config set notify-keyspace-events KA", "OK")
	subscriber := b.dialDatabase(t)
	subscriber.want("subscribe news", "...")
	subscriber.want("subscribe __keyspace@9__:key", "...")
	c.want(`eval "redis.call('publish', 'news', 'lost'); redis.call('setrange', 'a', 2e6, 'x')" 0`, "-TOOLARGE ...")
	c.wantExec("[1 nil 1]", "publish news first", `eval "redis.call('publish', 'news', 'second')" 0`, "incr a")
	c.want("set key 1", "OK")
	c.want("rename key other", "OK")
	c.want("set key 1 px 300", "OK")
	for _, want := range []string{"first", "second", "set", "rename_from", "set", "expire", "expired"} {
		subscriber.wantNext("[message ... " + want + "]")
	}
}

func TestAJoiningNodeDoesNotWriteToADatabaseThatMayExist(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	n := run(t, Config{Join: []string{silent.Addr().String()}, JoinOnly: true, AnyKeys: true})
	for path, want := range map[string]string{"/plain?w=1": "201", "/9/key?w=1": "503"} {
		if got := n.ask(t, "PUT", path, "value"); !strings.HasPrefix(got, want) {
			t.Errorf("PUT %s: got %s, want %s", path, got, want)
		}
	}
}
