package nodetest

import (
	"bufio"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/resptest"
)

// RedisClient is a connection that sends inline commands.
type RedisClient struct {
	T testing.TB
	net.Conn
	In *bufio.Reader
	// setup has the AUTH and SELECT commands that DatabaseClient repeats on a new connection.
	setup []string
}

func newRedisClient(t testing.TB, conn net.Conn, err error) *RedisClient {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(3 * time.Minute)) // for the whole test, which may poll for a minute
	return &RedisClient{T: t, Conn: conn, In: bufio.NewReader(conn)}
}

// DialRedis returns a connection that is closed when the test ends.
func (r *Running) DialRedis(t testing.TB) *RedisClient {
	t.Helper()
	conn, err := net.Dial("tcp", r.node.Address())
	return newRedisClient(t, conn, err)
}

// DialAs is DialRedis with a token.
func (r *Running) DialAs(t testing.TB, text string) *RedisClient {
	t.Helper()
	c := r.DialRedis(t)
	c.Want("auth "+text, "+OK")
	return c
}

// Ask sends an inline command and returns its reply, formatted by formatReply.
func (c *RedisClient) Ask(line string) string {
	c.T.Helper()
	if _, err := io.WriteString(c, line+"\r\n"); err != nil {
		c.T.Fatal(err)
	}
	return c.ReadReply()
}

// Do sends a command and returns its reply. The elements of an array are joined by spaces.
func (c *RedisClient) Do(args ...string) string {
	c.T.Helper()
	if _, err := c.Write(redis.AppendCommand(nil, args...)); err != nil {
		c.T.Fatal(err)
	}
	return c.ReadReply()
}

// ReadReply returns the next reply, as Do does.
func (c *RedisClient) ReadReply() string {
	c.T.Helper()
	r, err := resptest.Read(c.In)
	if err != nil {
		c.T.Fatal(err)
	}
	return formatReply(r)
}

// formatReply returns the content of a bulk string, the elements of an array joined by spaces, or
// else the reply's line on the wire.
func formatReply(r resptest.Reply) string {
	switch {
	case r.Null && r.Kind != '_':
		return string(r.Kind) + "-1"
	case r.Kind == '$':
		return r.Text
	case r.Items == nil:
		return string(r.Kind) + r.Text
	}
	items := make([]string, len(r.Items))
	for i, item := range r.Items {
		items[i] = formatReply(item)
	}
	return strings.Join(items, " ")
}

// Want sends commands and checks their replies. steps alternates between a command and its reply, in
// which a trailing "..." matches anything.
func (c *RedisClient) Want(steps ...string) {
	c.T.Helper()
	for step := range slices.Chunk(steps, 2) {
		got := c.Do(strings.Fields(step[0])...)
		start, isOpen := strings.CutSuffix(step[1], "...")
		if got != step[1] && !(isOpen && strings.HasPrefix(got, start)) {
			c.T.Errorf("%.100s: got %.200q, want %q", step[0], got, step[1])
		}
	}
}

// RunExample sends the commands of an example, and returns their replies.
func RunExample(c *RedisClient, example string, replacements ...string) (replies []string) {
	last := ""
	for line := range strings.SplitSeq(example, ";") {
		args := strings.Fields(line)
		for i := range args {
			args[i] = strings.NewReplacer(append(replacements, "$REPLY", last)...).Replace(args[i])
		}
		last = c.Do(args...)
		replies = append(replies, last)
	}
	return replies
}
