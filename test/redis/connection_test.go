//go:build e2e

package redis

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/cluster"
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

// reply is a reply as it appears on the wire. Client libraries hide differences between reply types,
// so the test parses replies itself.
type reply struct {
	// kind is the first byte, such as '$'. A RESP2 null has the text "(null)".
	kind  byte
	text  string
	items []reply
}

func (r reply) String() string {
	if r.items != nil {
		return fmt.Sprintf("%c%v", r.kind, r.items)
	}
	return fmt.Sprintf("%c%q", r.kind, r.text)
}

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
		out = fmt.Appendf(out, "*%d\r\n", len(r))
		for _, arg := range r {
			out = fmt.Appendf(out, "$%d\r\n%s\r\n", len(arg), arg)
		}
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
	line, err := c.in.ReadString('\n')
	cluster.Must(c.t, err)
	kind, text := line[0], strings.TrimSuffix(line[1:], "\r\n")
	if !strings.ContainsRune("$=*~%", rune(kind)) {
		return reply{kind: kind, text: text}
	}
	n, err := strconv.Atoi(text)
	cluster.Must(c.t, err)
	switch {
	case n < 0:
		return reply{kind: kind, text: "(null)"}
	case kind == '%':
		return reply{kind: kind, items: c.readAll(2 * n)}
	case kind == '*' || kind == '~':
		return reply{kind: kind, items: c.readAll(n)}
	}
	data := make([]byte, n+len("\r\n"))
	_, err = io.ReadFull(c.in, data)
	cluster.Must(c.t, err)
	return reply{kind: kind, text: string(data[:n])}
}
