package redis

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/memory/budget"
	"github.com/protocol7/snakes/node/internal/service/keyevents"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/test/support/resptest"
)

// newServer returns a server for the cluster. change may modify its Config.
func (c *cluster) newServer(t testing.TB, change func(*Config)) *Server {
	t.Helper()
	m := metrics.New("")
	config := Config{
		Name: func() string { return "node-a" }, Version: "1.1.0", Port: 9000, Copies: c, Store: &c.store,
		Now: func() (time.Time, bool) { return c.Replica.ClusterTime() }, ToWall: toWall, Ready: func() error { return nil }, Members: func() int { return 3 }, MaxValue: 1 << 20,
		Writable: func() error { return nil },
		Budget:   budget.Divide(4 << 30),
		Limits: backpressure.Limits{
			Reads: backpressure.NewRequestLimiter(512, 64<<20), Writes: backpressure.NewRequestLimiter(512, 64<<20), Requests: backpressure.NewLimiter(64 << 20), Responses: backpressure.NewLimiter(64 << 20),
			Watches: backpressure.NewLimiter(8192),
		},
		OnOverload: func() {}, Metrics: m.NewCommands([]string{"get", "set", "incr"}), Log: hclog.NewNullLogger(), EventLog: hclog.NewNullLogger(),
	}
	config.PubSub = newLoneHub(t)
	if change != nil {
		change(&config)
	}
	if c.Node == nil {
		c.open(t, config.MaxValue)
	}
	config.Coordinator = c.router
	config.Databases = c.router.Databases
	config.KeyEvents = keyevents.New(keyevents.Config{Hub: config.PubSub, Store: config.Store, Coordinator: c})
	var grants func() []token.Grant
	if config.LookupToken != nil {
		grants = func() []token.Grant { return nil }
	}
	m.AddApplications(&c.store, grants)
	return New(config)
}

// start starts the result of newServer on a local port.
func (c *cluster) start(t testing.TB, change func(*Config)) *node {
	t.Helper()
	n := &node{t: t, Server: c.newServer(t, change)}
	config := &n.config
	var err error
	if n.listener, err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	go func() {
		for {
			accepted, err := n.listener.Accept()
			if err != nil {
				return
			}
			n.Serve(&clientconn.Conn{Conn: accepted})
		}
	}()
	t.Cleanup(func() {
		_ = n.listener.Close()
		n.Close()
		n.running.Wait()
		for name, l := range map[string]*backpressure.Limiter{"reads": config.Limits.Reads, "writes": config.Limits.Writes, "requests": config.Limits.Requests, "responses": config.Limits.Responses} {
			if used := l.Used(); used != 0 {
				t.Errorf("%s: %d has not been released", name, used)
			}
		}
	})
	return n
}

type node struct {
	*Server
	t        testing.TB
	listener net.Listener
}

// testClient is a minimal Redis client.
type testClient struct {
	t testing.TB
	net.Conn
	in *bufio.Reader
}

func (n *node) dial() *testClient {
	n.t.Helper()
	conn, err := net.Dial("tcp", n.listener.Addr().String())
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	return &testClient{n.t, conn, bufio.NewReader(conn)}
}

// send sends inline commands in one write.
func (c *testClient) send(lines ...string) {
	c.t.Helper()
	if _, err := io.WriteString(c, strings.Join(lines, "\r\n")+"\r\n"); err != nil {
		c.t.Fatal(err)
	}
}

// reply returns the next reply in the form of a Go literal: "OK", 1, [1 "a" nil], or -ERR text.
func (c *testClient) reply() string {
	c.t.Helper()
	text, err := c.next()
	if err != nil {
		c.t.Fatal(err)
	}
	return text
}

// skip is like reply for values that are too large to compare. It returns the length in place of
// each bulk string, as in "$5" or "[$5 :1]".
func (c *testClient) skip() string {
	c.t.Helper()
	r, err := resptest.Read(c.in)
	if err != nil {
		c.t.Fatal(err)
	}
	return formatLengths(r)
}

func formatLengths(r resptest.Reply) string {
	switch {
	case r.Null:
		return "nil"
	case r.Kind == '$':
		return fmt.Sprint("$", len(r.Text))
	case r.Items == nil:
		return string(r.Kind) + r.Text
	}
	items := make([]string, len(r.Items))
	for i, item := range r.Items {
		items[i] = formatLengths(item)
	}
	return fmt.Sprint(items)
}

func (c *testClient) next() (string, error) {
	r, err := resptest.Read(c.in)
	if err != nil {
		return "", err
	}
	return formatLiteral(r), nil
}

func formatLiteral(r resptest.Reply) string {
	switch {
	case r.Null:
		return "nil"
	case r.Kind == '-':
		return "-" + r.Text
	case r.Kind == '$' || r.Kind == '=':
		return strconv.Quote(r.Text)
	case r.Items == nil:
		return r.Text
	}
	items := make([]string, len(r.Items))
	for i, item := range r.Items {
		items[i] = formatLiteral(item)
	}
	return fmt.Sprint(items)
}

// want takes pairs of a command and its expected reply, and sends the commands as a pipeline. An
// expected reply that ends with "..." is a prefix.
func (c *testClient) want(pairs ...string) {
	c.t.Helper()
	var lines []string
	for i := 0; i < len(pairs); i += 2 {
		lines = append(lines, pairs[i])
	}
	c.send(lines...)
	for i := 0; i < len(pairs); i += 2 {
		want, isBeginning := strings.CutSuffix(pairs[i+1], "...")
		if got := c.reply(); got != want && !(isBeginning && strings.HasPrefix(got, want)) {
			c.t.Errorf("%s: got %s, want %s", pairs[i], got, pairs[i+1])
		}
	}
}

// wantEnd fails unless the server has closed the connection.
func (c *testClient) wantEnd() {
	c.t.Helper()
	if got, err := c.next(); !errors.Is(err, io.EOF) {
		c.t.Errorf("got %s, %v; want the end", got, err)
	}
}
