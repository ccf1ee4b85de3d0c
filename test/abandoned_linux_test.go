//go:build e2e

package test

import (
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// abandonedWrites are requests by the key that they write.
var abandonedWrites = map[string]string{
	"0/redisset":   "SET redisset 7\r\n",
	"0/redisincr":  "INCR redisincr\r\n",
	"0/redismulti": "MULTI\r\nSET redismulti 7\r\nEXEC\r\n",
	"0/redisflush": "FLUSHALL\r\n",
	"httpput":      "PUT /httpput HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n7",
	"0/httpredis":  "POST /-/redis/0 HTTP/1.1\r\nHost: localhost\r\nContent-Length: 21\r\n\r\n" + `["SET","httpredis",7]`,
	"httpdelete":   "DELETE /httpdelete HTTP/1.1\r\nHost: localhost\r\n\r\n",
}

// A client sends writes to a node that does not respond, disconnects, and writes newer values through
// another node. The first node receives the old writes when it is back.
func TestAbandonedWritesAreNotExecuted(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]struct {
		network    cluster.Network
		begin, end func(*cluster.Cluster)
	}{
		"pause": {cluster.Loopback, func(c *cluster.Cluster) { c.Node(0).Freeze() }, func(c *cluster.Cluster) { c.Node(0).Thaw() }},
		"outage": {cluster.Namespaces, func(c *cluster.Cluster) {
			c.Cut([]int{0}, []int{1, 2})
			c.Await(time.Minute, "the node notices", func() error { return c.Node(0).Put("other", "1").Expect(http.StatusServiceUnavailable) })
		}, (*cluster.Cluster).Heal},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Nodes: 3, Network: fault.network})
			c.Start()
			must(t, c.Node(1).Retry("PUT", "/0/other", "1").Expect(http.StatusCreated))
			connections := make(map[string]*net.TCPConn)
			for key, request := range abandonedWrites {
				connections[key] = connectFrom(t, c.Node(1), c.Node(0), request)
			}
			patient := connectFrom(t, c.Node(1), c.Node(0), "PING")
			fault.begin(c)
			for key, request := range abandonedWrites {
				sendAndHalfClose(t, connections[key], request)
				must(t, c.Node(1).Put(key, "1").Expect(http.StatusCreated))
			}
			time.Sleep(2 * time.Second) // a shorter pause is not an interruption
			fault.end(c)
			for key, conn := range connections {
				if reply, _ := io.ReadAll(conn); !strings.Contains(string(reply), "paused or unreachable") {
					t.Errorf("%s: got %q, want a rejection", key, reply)
				}
			}
			c.AwaitMembers(time.Minute)
			for key := range abandonedWrites {
				must(t, c.Node(2).Get(key).Expect(http.StatusOK, "1"))
			}

			_, err := io.WriteString(patient, "SET patient 1\r\nQUIT\r\n")
			must(t, err)
			if reply, _ := io.ReadAll(patient); string(reply) != "+OK\r\n+OK\r\n" {
				t.Errorf("client that stayed connected: got %q, want OK", reply)
			}
			for _, key := range []string{"0/redisset", "httpput"} {
				c.Await(time.Minute, "a new half-closed connection is served", func() error {
					conn := connectFrom(t, c.Node(1), c.Node(0), abandonedWrites[key])
					sendAndHalfClose(t, conn, abandonedWrites[key])
					_, _ = io.ReadAll(conn)
					return c.Node(2).Get(key).Expect(http.StatusOK, "7")
				})
			}
		})
	}
}

// connectFrom opens a connection from the machine of one node to another node, and completes one round
// trip in the protocol of request.
func connectFrom(t *testing.T, from, to *cluster.Node, request string) *net.TCPConn {
	t.Helper()
	conn, err := from.Dial(t.Context(), "tcp", to.Addr())
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	must(t, conn.SetDeadline(time.Now().Add(3*time.Minute)))
	// A client without a library name may be phpredis. Its MULTI block would be rejected before EXEC, with
	// another error, if it arrived before the node had regained its majority.
	greeting := "CLIENT SETINFO LIB-NAME test\r\n"
	if strings.Contains(request, "HTTP/") {
		greeting = "HEAD /-/healthy HTTP/1.1\r\nHost: localhost\r\n\r\n"
	}
	_, err = io.WriteString(conn, greeting)
	must(t, err)
	_, err = conn.Read(make([]byte, 4096))
	must(t, err)
	return conn.(*net.TCPConn)
}

// sendAndHalfClose looks like a disconnect to the node, but lets the test read the reply.
func sendAndHalfClose(t *testing.T, conn *net.TCPConn, request string) {
	t.Helper()
	_, err := io.WriteString(conn, request)
	must(t, err)
	must(t, conn.CloseWrite())
}

// slowScript reads enough data for an exclusive run, and then takes six to seven seconds.
const slowScript = `"local function now() return tonumber(redis.call('info', 'server'):match('uptime_in_seconds:(%d+)')) end ` +
	`local finish = now() + 7 redis.call('setrange', 'script', 100000, 'v') ` +
	`while now() < finish do for i = 1, 256 do redis.call('strlen', 'script') end for i = 1, 1e6 do end end"`

func TestOnlyALargeScriptOutlastsItsClientAndBlockedClientsStayConnected(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 1, Memory: 2_000_000_000})
	c.Start()
	n := c.Node(0)
	c.Await(time.Minute, "the database", func() error { return n.Put("0/other", "1").Expect(http.StatusCreated) })
	blocked := connectFrom(t, n, n, "PING")
	worker := connectFrom(t, n, n, "PING")
	_, err := io.WriteString(blocked, "BLPOP queue 1\r\nBLPOP queue 1\r\nQUIT\r\n")
	must(t, err)
	sendAndHalfClose(t, worker, "EVAL "+slowScript+" 0\r\nSET late 1\r\nMULTI\r\nSET late 2\r\nEXEC\r\n")
	if reply, _ := io.ReadAll(worker); !strings.HasPrefix(string(reply), "$-1\r\n") {
		t.Errorf("got %q, want the result of the script", reply)
	}
	must(t, n.Get("0/script").Expect(http.StatusOK))
	must(t, n.Get("0/late").Expect(http.StatusNotFound))
	if reply, _ := io.ReadAll(blocked); string(reply) != "*-1\r\n*-1\r\n+OK\r\n" {
		t.Errorf("the blocked client got %q, want two timeouts", reply)
	}
}
