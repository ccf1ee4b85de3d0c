package node

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/test/support/nodetest"
	"github.com/protocol7/snakes/test/support/seed"
)

func TestPasswordDoesNotAuthenticateNodes(t *testing.T) {
	t.Parallel()
	const password = "0123456789abcdef0123"
	a := run(t, Config{Password: password})
	a.DialRedis(t).Want("get k", "-NOAUTH...", "auth "+password, "+OK")

	request := forge(t, http.MethodPost, "http://"+a.Address(), "fetch", a.Node, a.Node)
	request.Header.Set("Authorization", "Bearer "+password)
	if got := send(t, http.DefaultClient, request); got.StatusCode != http.StatusForbidden {
		t.Errorf("a peer request with the password: got %d, want 403", got.StatusCode)
	}

	for name, other := range map[string]*running{
		"the same password":          run(t, Config{Password: password}),
		"the password as its secret": runProtected(t, Config{}, password),
	} {
		peers := plainPeers(t, other.endpoint.tls.Identity, map[string]string{a.id: a.Address()}, io.Discard)
		if _, err := peers.Reported(t.Context(), a.id); !errors.Is(err, secret.ErrOtherSecret) {
			t.Errorf("a node with %s: got %v, want %v", name, err, secret.ErrOtherSecret)
		}
	}
}

func TestNodesWithAPasswordAndASecretFormACluster(t *testing.T) {
	t.Parallel()
	cfg := Config{Password: "0123456789abcdef", SecretFile: nodetest.SecretFile(t, nodetest.OldSecret), Bind: loopback}
	cfg.Join = []string{run(t, cfg).Address()}
	b := run(t, cfg)
	nodetest.Await(t, "two members", func() bool { return b.membership.Snapshot().Known() == 2 })
	b.DialRedis(t).Want("get k", "-NOAUTH...")
}

func TestApplicationThatWritesWithoutLimitStopsOnlyItself(t *testing.T) {
	t.Parallel()
	const limit, pageOnDisk = 1 << 20, 8 << 10
	page := strings.Repeat("p", 8000)
	n := runShared(t, nodetest.SharedTokens+"write "+nodetest.CacheToken+" name=cache db=2 max-size=1MiB\n")
	cache, shop := n.DialAs(t, nodetest.CacheToken), n.DialAs(t, nodetest.ShopToken)
	cache.Want("set hits 9", "+OK", "set lock me ex 100", "+OK")

	var writers sync.WaitGroup
	for writer := range 4 {
		c := n.DialAs(t, nodetest.CacheToken)
		writers.Go(func() {
			for round := range 10 {
				var pipeline strings.Builder
				for i := range 20 {
					fmt.Fprintf(&pipeline, "set page:%d:%d:%d %s %s\r\n", writer, round, i, page, []string{"", "nx"}[writer%2])
				}
				_, _ = io.WriteString(c, pipeline.String()) // the read below fails too
				for range 20 {
					if reply, err := c.In.ReadString('\n'); reply != "+OK\r\n" && !strings.HasPrefix(reply, "-OOM ") {
						t.Errorf("got %q, %v; want OK or OOM", reply, err)
						return
					}
				}
			}
		})
	}
	for i := range 50 {
		shop.Want(fmt.Sprint("set session:", i, " ", page), "+OK")
	}
	writers.Wait()
	n.awaitWriteBacks(t) // until then, a write can count twice
	for i := 0; i < limit/pageOnDisk && cache.Do("set", fmt.Sprint("last:", i), page) == "+OK"; i++ {
		n.awaitWriteBacks(t)
	}
	if used := n.store.Usage("2/").Bytes; used < limit || used >= limit+pageOnDisk {
		t.Errorf("the cache uses %d bytes, want its limit of %d plus less than one value", used, limit)
	}
	shop.Want("set session:new x", "+OK")

	const oom = "-OOM The token cache has reached its limit of max-size=1MiB..."
	cache.Want("set new x", oom, "set new x nx", oom, "incr new", oom, "append hits "+page, oom, "mset a 1 b 2", oom,
		"eval return(redis.call('set',KEYS[1],1)) 1 new", oom, "hset new f v", oom, "exists new a b", ":0",
		"get hits", "9", "incr hits", ":10", "set hits 0", "+OK", "expire hits 100", ":1", "getex lock ex 200", "me", "persist lock", ":1")
	_, _ = io.WriteString(cache, "strlen hits\r\nappend hits "+page+"\r\nexpire hits 100\r\n") // the reads below fail too
	for _, want := range []string{":1\r\n", "-OOM ", ":1\r\n"} {
		if reply, err := cache.In.ReadString('\n'); !strings.HasPrefix(reply, want) {
			t.Errorf("pipeline on one key: got %q, %v; want %q", reply, err, want)
		}
	}
	cache.Want("rename hits moved", "+OK", "rename moved hits", "+OK")
	fillsBlock := strings.Repeat("b", 3900) // with a long name, the file needs a second block
	cache.Want("set hits "+fillsBlock, "+OK")
	n.awaitWriteBacks(t)
	cache.Want("rename hits "+strings.Repeat("n", 200), oom, "strlen hits", ":3900", "set hits 0", "+OK")
	for request, want := range map[string]string{
		"PUT /2/new x": "507", "PUT /2/new?ttl=1h x": "507", "POST /2/new?add=1": "507", `LOCK /2/new {"ID":"a"}`: "507",
		`POST /-/batch [{"put":"2/new","value":"x"}]`: `"status":507`, "PUT /2/hits " + page: "max-size=1MiB",
		"GET /2/lock": "200 me", "PUT /2/lock?ttl=1h&value=keep": "201", "POST /2/hits?add=1": "200",
	} {
		method, rest, _ := strings.Cut(request, " ")
		target, body, _ := strings.Cut(rest, " ")
		if got := n.AskAs(t, nodetest.CacheToken, method, target, body); !strings.Contains(got, want) {
			t.Errorf("%.50s: got %s, want %s", request, got, want)
		}
	}
	c, err := client.New(client.Config{Servers: []string{n.Address()}, Token: nodetest.CacheToken})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Put(t.Context(), "2/new", client.Value{}, client.Default); !errors.Is(err, client.ErrQuota) {
		t.Errorf("Go client: got %v, want ErrQuota", err)
	}
	if got := n.AskAs(t, nodetest.MonitorToken, "GET", "/-/events?follow=0", ""); strings.Count(got, `"token":"cache"`) != 1 {
		t.Errorf("got these events, want one that names the token:\n%s", got)
	}

	cache.Want("del lock hits", ":2", "set new x", "+OK", "flushdb", "+OK", "set page "+page, "+OK")
}

func TestRaisingTheSizeLimitAppliesToOpenConnections(t *testing.T) {
	t.Parallel()
	n := runShared(t, "write "+nodetest.CacheToken+" db=0 prefix=cache: max-size=8KiB")
	n.put(t, "other", "does not count")
	c := n.DialAs(t, nodetest.CacheToken)
	c.Want("set cache:large "+strings.Repeat("x", 9000), "-OOM This token is limited to max-size=8KiB, and this value alone...",
		"set cache:a 1", "+OK")
	n.awaitWriteBacks(t) // until then, a write can count twice
	c.Want("set cache:b 1", "+OK", "set cache:c 1", "-OOM...")
	n.awaitWriteBacks(t)
	n.reload(t, "write "+nodetest.CacheToken+" db=0 prefix=cache: max-size=12KiB")
	c.Want("set cache:c 1", "+OK", "set cache:d 1", "-OOM...")
}

// Each way to write gets the same verdict and the same message in both protocols.
func TestBothProtocolsShareOneScopeAndSizeLimit(t *testing.T) {
	t.Parallel()
	n := runShared(t, "write "+nodetest.CacheToken+" name=cache db=0 prefix=cache/ max-size=8KiB")
	c := n.DialAs(t, nodetest.CacheToken)
	c.Want("dbsize", ":0") // creates the database
	wantHTTP := func(method, target, status, detail string) {
		t.Helper()
		body := ""
		if method == "PUT" {
			body = "1"
		}
		got := n.AskAs(t, nodetest.CacheToken, method, target, body)
		if !strings.HasPrefix(got, status) || !strings.Contains(got, detail) {
			t.Errorf("%s %s: got %s, want %s %s", method, target, got, status, detail)
		}
		n.awaitWriteBacks(t) // until then, a write can count twice
	}
	wantHTTP("PUT", "/0/cache/a", "201", "")
	c.Want("set cache/b 1", "+OK") // each protocol has now used half of the limit
	n.awaitWriteBacks(t)

	const full = "The token cache has reached its limit of max-size=8KiB"
	const foreign = "The token cache can access only keys that start with 0/cache/"
	for _, row := range []struct{ command, method, target string }{
		{"set KEY 1", "PUT", "/0/KEY"},
		{"set KEY 1 ex 100", "PUT", "/0/KEY?ttl=100s"},
		{"incr KEY", "POST", "/0/KEY?add=1"},
	} {
		c.Want(strings.Replace(row.command, "KEY", "cache/c", 1), "-OOM "+full+"...")
		wantHTTP(row.method, strings.Replace(row.target, "KEY", "cache/c", 1), "507", full)
		c.Want(strings.Replace(row.command, "KEY", "other", 1), "-NOPERM "+foreign+"...")
		wantHTTP(row.method, strings.Replace(row.target, "KEY", "other", 1), "403", foreign)
	}

	// A delete in either protocol frees space for the other one.
	c.Want("del cache/a", ":1")
	n.awaitWriteBacks(t)
	wantHTTP("PUT", "/0/cache/c", "201", "")
	wantHTTP("DELETE", "/0/cache/b", "204", "")
	c.Want("set cache/d 1", "+OK")
}

func TestScriptsAndCopiesFollowTheirToken(t *testing.T) {
	t.Parallel()
	const writerToken, readerToken = "token-of-the-small-cache", "token-of-the-cache-reader"
	n := runShared(t, "write "+writerToken+" name=cache db=2 max-size=16KiB\nread "+readerToken+" db=2\n")
	const oom = "-OOM The token cache has reached its limit..."
	writer := n.DialAs(t, writerToken)
	writer.Want("rpush a x y", ":2")
	n.awaitWriteBacks(t) // until then, a write can count twice
	writer.Want("mset b 1 c 1 d 1", "+OK")
	n.awaitWriteBacks(t)
	writer.Want(
		"copy a e", oom,
		"eval redis.call('set','b',2)redis.call('mset','e',1,'f',1) 0", oom,
		"get b", "1",
		"keys *", "a b c d",
		"eval return(redis.call('del','c','d')) 0", ":2",
	)
	n.DialAs(t, readerToken).Want(
		"eval_ro return(redis.call('keys','*')) 0", "a b",
		"eval_ro return(redis.call('del','a','b')) 0", "-ERR Write commands are not allowed...",
		"eval return(redis.call('del','a','b')) 0", "-NOPERM...",
		"copy a c", "-NOPERM...",
	)
}

// heavyRequests returns requests of the shop that reserve every kind of memory, in both protocols.
func heavyRequests() []string {
	value := strings.Repeat("v", 200_000)
	command := func(args ...string) string { return string(redis.AppendCommand(nil, args...)) }
	request := func(line, body string) string {
		return fmt.Sprintf("%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n%s",
			line, nodetest.ShopToken, len(body), body)
	}
	auth := command("auth", nodetest.ShopToken)
	set := command("set", "large", value)
	otherToken := command("auth", nodetest.AdminToken)
	return []string{
		auth + strings.Repeat(set, 3),
		auth + strings.Repeat(command("get", "large"), 5000),
		auth + command("multi") + strings.Repeat(set, 3) + command("get", "large") + command("exec"),
		auth + command("multi") + strings.Repeat(command("command"), 5) + otherToken + set + command("exec") + set,
		auth + command("get", "large") + otherToken + command("get", "1/large") + set + command("reset") + auth + set,
		auth + command("del", "list") + strings.Repeat(command("lpush", "list", value[:100]), 300) +
			command("lrange", "list", "0", "-1"),
		auth + command("eval", "return redis.call('get', KEYS[1])", "1", "large", value) + command("keys", "*"),
		request("PUT /1/large", value),
		strings.Repeat(request("GET /1/large", ""), 50),
		request("GET /-/keys?prefix=1/&values=1", ""),
		request("GET /-/watch?prefix=1/&values=1", ""),
		request("POST /-/batch", `[{"put":"1/other","value":"`+value+`"},{"get":"1/large"},{"get":"1/other"}]`),
	}
}

// abandon sends all or a part of a request, reads a part of the response, and closes or resets the connection.
func abandon(address, request string, random *rand.Rand) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if random.IntN(2) == 0 {
		request = request[:random.IntN(len(request))]
	}
	if random.IntN(2) == 0 {
		_ = conn.(*net.TCPConn).SetLinger(0)
	}
	// Any of the following steps may time out, which is one more point at which to disconnect.
	_ = conn.SetDeadline(time.Now().Add(time.Duration(1+random.IntN(150)) * time.Millisecond))
	_, _ = io.WriteString(conn, request)
	if random.IntN(4) == 0 {
		time.Sleep(100 * time.Millisecond) // makes the node read ahead
	}
	_, _ = io.CopyN(io.Discard, conn, random.Int64N(1<<random.IntN(21)))
	return nil
}

func TestAllReservationsAreReleasedWheneverClientsDisconnect(t *testing.T) {
	n := runShared(t, nodetest.SharedTokens)
	shop := n.DialAs(t, nodetest.ShopToken)
	shop.Do("set", "large", strings.Repeat("v", 200_000))
	var clients sync.WaitGroup
	for seed := range seed.Series(2) {
		for i, request := range heavyRequests() {
			clients.Go(func() {
				random := rand.New(rand.NewPCG(seed, uint64(i)))
				for range 6 {
					if err := abandon(n.Address(), request, random); err != nil {
						t.Error(err)
					}
				}
			})
		}
	}
	clients.Wait()
	limits := n.limits
	for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		open, _ := n.connections.Stats()
		held := [...]int64{
			limits.Reads.Used(), limits.Writes.Used(), limits.Requests.Used(), limits.Responses.Used(),
			n.redis.ReservedBytes(), int64(open - 1),
		}
		if held == [len(held)]int64{} {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("reads, writes, requests, responses, other Redis memory and connections: %v, want zeros", held)
		}
	}
}

func TestAnotherTokenIsServedWhileOneHoldsEveryLimiter(t *testing.T) {
	n := runShared(t, nodetest.SharedTokens)
	limits := n.limits
	flood := n.applications.For(n.http.api.LookupToken(nodetest.WebToken))
	for _, l := range []*backpressure.Limiter{limits.Reads, limits.Writes, limits.Requests, limits.Responses} {
		if err := l.For(flood).Acquire(t.Context(), l.Size()); err != nil {
			t.Fatal(err)
		}
		defer l.For(flood).Release(l.Size())
	}
	value := strings.Repeat("v", 20_000)
	n.DialAs(t, nodetest.ShopToken).Want("set k "+value, "+OK", "get k", value)
	if got := n.AskAs(t, nodetest.ShopToken, http.MethodPut, "/1/k", value); !strings.HasPrefix(got, "201") {
		t.Errorf("PUT: got %s", got)
	}
	if got := n.AskAs(t, nodetest.ShopToken, http.MethodGet, "/1/k", ""); got != "200 "+value {
		t.Errorf("GET: got %.200s", got)
	}
}
