package node

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestAnApplicationThatWritesWithoutLimitStopsOnlyItself(t *testing.T) {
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
	for i := 0; i < limit/pageOnDisk && cache.Do("set", fmt.Sprint("last:", i), page) == "+OK"; i++ { // writes in flight count twice for a moment
	}
	n.awaitWriteBacks(t)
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
		"set cache:a 1", "+OK", "set cache:b 1", "+OK", "set cache:c 1", "-OOM...")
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
	writer.Want("rpush a x y", ":2", "mset b 1 c 1 d 1", "+OK")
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
