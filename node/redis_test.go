package node

import (
	"bufio"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// redisClient is a connection that sends inline commands.
type redisClient struct {
	t testing.TB
	net.Conn
	in *bufio.Reader
	// setup has the AUTH and SELECT commands that databaseClient repeats on a new connection.
	setup []string
}

func newRedisClient(t testing.TB, conn net.Conn, err error) *redisClient {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(3 * time.Minute)) // for the whole test, which may poll for a minute
	return &redisClient{t: t, Conn: conn, in: bufio.NewReader(conn)}
}

func (r *running) dialRedis(t testing.TB) *redisClient {
	t.Helper()
	conn, err := net.Dial("tcp", r.Address())
	return newRedisClient(t, conn, err)
}

// ask sends an inline command and returns its reply, formatted by formatReply.
func (c *redisClient) ask(line string) string {
	c.t.Helper()
	if _, err := io.WriteString(c, line+"\r\n"); err != nil {
		c.t.Fatal(err)
	}
	return c.readReply()
}

func TestOneStoreHasTwoProtocolsOnOnePort(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	client := a.dialRedis(t)
	for _, step := range []struct{ sent, want, path, read string }{
		{"set user:1 ann", "+OK", "/0/user:1", "200 ann"},
		{"incr visits", ":1", "/0/visits", "200 1"},
		{"append visits 0", ":2", "/0/visits", "200 10"},
		{"set page:https://a.b x", "+OK", "/0/page:https:/%01/a.b", "200 x"},
		{"del visits", ":1", "/0/visits", "404"},
	} {
		if got := client.ask(step.sent); got != step.want {
			t.Errorf("%s: got %s, want %s", step.sent, got, step.want)
		}
		if got := b.ask(t, "GET", step.path, ""); !strings.HasPrefix(got, step.read) {
			t.Errorf("GET %s: got %s, want %s", step.path, got, step.read)
		}
	}
	if got := b.ask(t, "PUT", "/0/fromhttp", "a value"); !strings.HasPrefix(got, "201") {
		t.Fatal(got)
	}
	if got := client.ask("get fromhttp"); got != "a value" {
		t.Errorf("got %s", got)
	}
	if got := b.ask(t, "PUT", "/plain", "a value"); got != "201" || client.ask("get plain") != "$-1" {
		t.Errorf("got %s, want a plain key that Redis clients do not see", got)
	}
	if got := a.ask(t, "GET", "/-/metrics", ""); !strings.Contains(got, `snakes_redis_commands_total{command="set",result="ok"} 2`) {
		t.Error("the metrics do not count two SETs")
	}
	// A web page can only send HTTP, and its body must not be executed as Redis commands.
	if got := a.ask(t, "POST", "/x", "\r\nset stolen 1\r\n"); strings.HasPrefix(got, "2") || client.ask("get stolen") != "$-1" {
		t.Errorf("a request was taken for commands: %s", got)
	}
}

func TestADrainedNodeEndsRedisConnectionsOnce(t *testing.T) {
	t.Parallel()
	a := run(t, Config{})
	idle := a.dialRedis(t)
	idle.ask("set a 1")
	if err := a.Drain(); err != nil {
		t.Fatal(err)
	}
	if _, err := idle.in.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want the end of the connection", err)
	}
	next := a.dialRedis(t)
	if got := next.ask("ping"); !strings.HasPrefix(got, "-LOADING") {
		t.Errorf("a health check: got %s", got)
	}
	if got := next.ask("get a"); got != "1" {
		t.Errorf("got %s", got)
	}
	a.end()
	if _, err := next.in.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("the node stops: got %v, want the end of the connection", err)
	}
}
