//go:build e2e || system

package redis

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

func connectTo(t testing.TB, n *cluster.Node) *redis.Conn {
	t.Helper()
	return connectToAddress(t, n.Addr())
}

func connectToAddress(t testing.TB, address string) *redis.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	cluster.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	cluster.Must(t, conn.SetDeadline(time.Now().Add(3*time.Minute)))
	return redis.NewConn(conn)
}

// doOrRetry sends a command until the node does not reply with TRYAGAIN.
func doOrRetry(t testing.TB, c *redis.Conn, args ...string) string {
	t.Helper()
	for {
		reply, err := c.Do(args...)
		if !strings.HasPrefix(fmt.Sprint(err), "TRYAGAIN") {
			cluster.Must(t, err)
			return string(reply)
		}
		if _, err := c.Do("ping"); err != nil { // a node that is not ready has closed the connection
			*c = *connectToAddress(t, c.RemoteAddr().String())
		}
	}
}

// samples has one collection of each type, whose key is the name of the type.
var samples = map[string]struct{ write, read, reply, json string }{
	"hash": {"hset hash name ann raw \xff", "hgetall hash", "name ann raw \xff ", `{"name":"ann","raw":"base64:/w=="}`},
	"set":  {"sadd set a base64:", "smembers set", "a base64: ", `["a","base64:YmFzZTY0Og=="]`},
	"zset": {"zadd zset inf a 0.1 b", "zrange zset 0 -1 withscores", "b 0.1 a inf ", `{"b":0.1,"a":"inf"}`},
	"list": {"rpush list b a b", "lrange list 0 -1", "b a b ", `["b","a","b"]`},
}

// writeSamples stores the samples with a TTL.
func writeSamples(t *testing.T, n *cluster.Node) {
	t.Helper()
	c := connectTo(t, n)
	for key, s := range samples {
		doOrRetry(t, c, strings.Split(s.write, " ")...)
		doOrRetry(t, c, "expire", key, "100000")
	}
}

func wantSamplesOverHTTP(t *testing.T, n *cluster.Node) {
	t.Helper()
	for key, s := range samples {
		response := n.Retry(http.MethodGet, "/0/"+key, "")
		cluster.Must(t, response.Expect(http.StatusOK, s.json))
		if got, want := response.Header.Get("Content-Type"), "application/json; redis="+key; got != want {
			t.Errorf("%s at %s: got the content type %q, want %q", key, n, got, want)
		}
	}
}

func wantSamples(t *testing.T, n *cluster.Node) {
	t.Helper()
	wantSamplesOverHTTP(t, n)
	c := connectTo(t, n)
	for key, s := range samples {
		if got := doOrRetry(t, c, strings.Split(s.read, " ")...); got != s.reply {
			t.Errorf("%s at %s: got %q, want %q", s.read, n, got, s.reply)
		}
		if ttl := doOrRetry(t, c, "ttl", key); strings.HasPrefix(ttl, "-") {
			t.Errorf("%s at %s has the TTL %s", key, n, ttl)
		}
	}
}
