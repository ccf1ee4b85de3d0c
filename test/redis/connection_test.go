//go:build e2e

package redis

import (
	"bufio"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/resptest"
)

// request is a command with its arguments.
type request []string

// String formats the request for valkey-cli.
func (r request) String() string {
	quoted := make([]string, len(r))
	for i, arg := range r {
		quoted[i] = strconv.Quote(arg)
	}
	return strings.Join(quoted, " ")
}

type reply = resptest.Reply

// connection is a minimal client for RESP2 and RESP3.
type connection struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
}

func connect(t *testing.T, address string) *connection {
	conn, err := net.Dial("tcp", address)
	cluster.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() }) // All replies have been read.
	return &connection{t: t, conn: conn, in: bufio.NewReader(conn)}
}

// send writes a pipeline and returns its replies.
func (c *connection) send(pipeline []request) []reply {
	var out []byte
	for _, r := range pipeline {
		out = redis.AppendCommand(out, r...)
	}
	cluster.Must(c.t, c.conn.SetDeadline(time.Now().Add(2*time.Minute)))
	_, err := c.conn.Write(out)
	cluster.Must(c.t, err)
	return c.readAll(len(pipeline))
}

func (c *connection) readAll(count int) []reply {
	replies := make([]reply, count)
	for i := range replies {
		replies[i] = c.read()
	}
	return replies
}

func (c *connection) read() reply {
	r, err := resptest.Read(c.in)
	cluster.Must(c.t, err)
	return r
}
