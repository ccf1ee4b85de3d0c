package redis

import (
	"bufio"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
)

// pipeEnd is an in-memory connection that a server can shut down.
type pipeEnd struct{ net.Conn }

func (p pipeEnd) CloseWrite() error { return p.Close() }

func TestTrackingFlushesTheCacheAMinuteAfterItsFirstRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newCluster().newServer(t, nil)
		defer server.Close()
		near, far := net.Pipe()
		defer near.Close()
		_ = near.SetDeadline(time.Now().Add(time.Hour))
		server.Serve(&clientconn.Conn{Conn: pipeEnd{far}})
		c := &testClient{t, near, bufio.NewReader(near)}
		c.want("hello 3", "[...", "client tracking on", "OK")
		for range 2 {
			started := time.Now()
			c.want("get a", "nil")
			time.Sleep(40 * time.Second) // less than the flush interval, on the fake clock
			c.want("get b", "nil")       // does not postpone the flush
			c.wantReplies(`["invalidate" nil]`)
			if got := time.Since(started).Round(time.Second); got != time.Minute {
				t.Errorf("the flush arrived after %v, want 1m", got)
			}
			time.Sleep(90 * time.Second) // more than the flush interval, on the fake clock
			c.want("ping", "PONG")       // an empty cache is not flushed
		}
	})
}

// Frappe continues without its local cache only after this error of Redis.
func TestRedirectFailsLikeAnUnknownClientID(t *testing.T) {
	const want = "-ERR The client ID you want redirect to does not exist: snakes does not support REDIRECT..."
	client := newCluster().start(t, nil).dial()
	client.want("client tracking on redirect 7 NOLOOP", want, "client tracking on NOLOOP REDIRECT 7", want)
}
