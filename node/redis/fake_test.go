package redis

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/internal/backpressure"
	"github.com/protocol7/snakes/node/internal/budget"
	"github.com/protocol7/snakes/node/internal/clientconn"
	"github.com/protocol7/snakes/node/internal/keyevents"
	"github.com/protocol7/snakes/node/internal/sleep"
	"github.com/protocol7/snakes/node/metrics"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/resptest"
)

// cluster is an in-memory coordinator and store. It responds after a short random delay.
type cluster struct {
	access.Backend // nil, for the methods that only the HTTP API calls

	mu      sync.Mutex // guards the fields below
	records map[string]replication.Record
	counter uint64
	acks    int
	// fails returns the error of an operation on a key. If it is nil, all operations succeed.
	fails func(op, key string) error
	ops   []string // the executed operations and their keys
}

// clusterStore presents a cluster as the store of a node.
type clusterStore struct {
	access.LocalStore // nil, for the methods that only the HTTP API calls
	keys              *cluster
}

func (s clusterStore) Lookup(key string) (replication.Meta, error) { return s.keys.Lookup(key) }

func (s clusterStore) Range(span replication.Span) (replication.RangeResult, error) {
	return s.keys.Range(span)
}

func (s clusterStore) Usage(prefix string) disk.Usage { return s.keys.Usage(prefix) }

func (s clusterStore) RandomKey(prefix string) (string, bool) { return s.keys.RandomKey(prefix) }

func newCluster() *cluster { return &cluster{records: make(map[string]replication.Record), acks: 3} }

// begin sleeps briefly, locks the cluster and records an operation.
func (c *cluster) begin(op, key string) error {
	time.Sleep(time.Duration(rand.IntN(50)) * time.Microsecond)
	c.mu.Lock()
	c.ops = append(c.ops, op+" "+key)
	if c.fails != nil {
		return c.fails(op, key)
	}
	return nil
}

func (c *cluster) store(r replication.Record) replication.Receipt {
	c.counter++
	r.Version = version.Version{Timestamp: version.Timestamp{Wall: int64(c.counter)}, Dot: version.Dot{Origin: 1, Counter: c.counter}}
	c.records[r.Key] = r
	return replication.Receipt{Version: r.Version, Acks: c.acks, N: 3}
}

func (c *cluster) current(key string) replication.Record {
	r := c.records[key]
	if r.Ends != 0 && r.Ends <= time.Now().UnixMilli() {
		return replication.Record{Key: key, Version: r.Version, Deleted: true}
	}
	return r
}

func (c *cluster) Get(_ context.Context, key string, level replication.Level) (replication.Record, replication.Receipt, error) {
	defer c.mu.Unlock()
	if err := c.begin("get", key+" "+level.String()); err != nil {
		return replication.Record{}, replication.Receipt{}, err
	}
	r := c.current(key)
	if r.Deleted || r.Version.IsZero() {
		return replication.Record{}, replication.Receipt{Version: r.Version}, replication.ErrNotFound
	}
	return r, replication.Receipt{Version: r.Version}, nil
}

// GetCached knows the keys of database 1, as if all others were only on disk.
func (c *cluster) GetCached(key string) (replication.Record, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !strings.HasPrefix(key, "1/") {
		return replication.Record{}, false
	}
	c.ops = append(c.ops, "recall "+key)
	return c.current(key), true
}

func (c *cluster) GetAll(ctx context.Context, keys []string, level replication.Level) []replication.Result {
	results := make([]replication.Result, len(keys))
	for i, key := range keys {
		results[i].Record, results[i].Receipt, results[i].Err = c.Get(ctx, key, level)
	}
	return results
}

func (c *cluster) put(r replication.Record) (replication.Receipt, error) {
	defer c.mu.Unlock()
	if err := c.begin("put", r.Key); err != nil {
		return replication.Receipt{}, err
	}
	return c.store(r), nil
}

func (c *cluster) WriteAll(_ context.Context, records []replication.Record, _ replication.Level) []replication.Result {
	results := make([]replication.Result, len(records))
	for i, r := range records {
		results[i].Receipt, results[i].Err = c.put(r)
	}
	return results
}

func (c *cluster) Update(
	_ context.Context, key string, _ replication.Level, change func(replication.Record) (replication.Record, bool),
) (replication.Receipt, error) {
	defer c.mu.Unlock()
	if err := c.begin("update", key); err != nil {
		return replication.Receipt{}, err
	}
	change(replication.Record{Key: key, Value: []byte("an old value"), Version: version.Version{Dot: version.Dot{Origin: 1, Counter: 1}}})
	current := c.current(key)
	next, write := change(current)
	if !write {
		return replication.Receipt{}, &replication.ConditionError{Current: current.Meta()}
	}
	next.Key = key
	return c.store(next), nil
}

// beginning implements BeginUpdate with the Update method of a fake.
type beginning struct{ access.Backend }

func (b beginning) BeginUpdate(
	ctx context.Context, key string, level replication.Level, change access.Change,
) func() (replication.Receipt, error) {
	var receipt replication.Receipt
	var err error
	var running sync.WaitGroup
	running.Go(func() { receipt, err = b.Update(ctx, key, level, change) })
	return func() (replication.Receipt, error) {
		running.Wait()
		return receipt, err
	}
}

func (c *cluster) keys(span replication.Span, all bool) (entries []replication.Entry, more bool) {
	for key, r := range c.records {
		if strings.HasPrefix(key, span.Prefix) && !span.Skips(key) && key > span.After && (all || !c.current(key).Deleted) {
			entries = append(entries, replication.Entry{Key: key, Meta: r.Meta()})
		}
	}
	slices.SortFunc(entries, func(a, b replication.Entry) int { return strings.Compare(a.Key, b.Key) })
	more = len(entries) > span.Limit
	return entries[:min(len(entries), span.Limit)], more
}

func (c *cluster) List(_ context.Context, span replication.Span, _ replication.Level) (l replication.Listing, _ replication.Receipt, _ error) {
	defer c.mu.Unlock()
	if err := c.begin("list", span.Prefix); err != nil {
		return l, replication.Receipt{}, err
	}
	var more bool
	if l.Keys, more = c.keys(span, false); more {
		l.Next = l.Keys[len(l.Keys)-1].Key
	}
	return l, replication.Receipt{}, nil
}

func (c *cluster) Flush(ctx context.Context, prefix string, skip func(string) bool, _ replication.Level) (deleted int, err error) {
	defer c.mu.Unlock()
	if err := c.begin("flush", prefix); err != nil {
		return 0, err
	}
	entries, _ := c.keys(replication.Span{Prefix: prefix, Limit: 1 << 30}, false)
	for _, e := range entries {
		if e.Key == endlessFlush {
			<-ctx.Done()
			return deleted, ctx.Err()
		}
		if skip == nil || !skip(e.Key) {
			c.store(replication.Record{Key: e.Key, Deleted: true})
			deleted++
		}
	}
	return deleted, nil
}

// endlessFlush is a key at which Flush blocks until it is cancelled.
const endlessFlush = "zzz"

func (c *cluster) AcknowledgedWrites(context.Context) (*seen.Set, error) {
	defer c.mu.Unlock()
	return new(seen.Set), c.begin("barrier", "")
}

func (c *cluster) AwaitCopies(ctx context.Context, _ *seen.Set, need int) int {
	for {
		c.mu.Lock()
		copies := c.acks
		c.mu.Unlock()
		if copies >= need || sleep.For(ctx, time.Millisecond) != nil {
			return copies
		}
	}
}

func (c *cluster) Lookup(key string) (replication.Meta, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r, found := c.records[key]
	if !found {
		return replication.Meta{}, replication.ErrNotFound
	}
	return r.Meta(), nil
}

func (c *cluster) Range(span replication.Span) (s replication.RangeResult, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.Entries, s.More = c.keys(span, true)
	return s, nil
}

func (c *cluster) liveKeys(prefix string) []replication.Entry {
	c.mu.Lock()
	defer c.mu.Unlock()
	entries, _ := c.keys(replication.Span{Prefix: prefix, Limit: 1 << 30}, false)
	return entries
}

func (c *cluster) Usage(prefix string) (usage disk.Usage) {
	for _, e := range c.liveKeys(prefix) {
		usage = usage.Plus(disk.Usage{Keys: 1, Expiring: min(1, e.Ends), Bytes: disk.FileBytes(e.Key, e.Size)})
	}
	return usage
}

func (c *cluster) Databases() map[int]disk.Usage {
	databases := map[int]disk.Usage{0: c.Usage("")}
	for number := 1; number <= 10; number++ {
		databases[number] = c.Usage(fmt.Sprint(number, "/"))
		databases[0] = databases[0].Minus(databases[number])
	}
	maps.DeleteFunc(databases, func(_ int, usage disk.Usage) bool { return usage.Keys == 0 })
	return databases
}

func (c *cluster) Expired() uint64 { return 0 }

func (c *cluster) RandomKey(prefix string) (string, bool) {
	entries := c.liveKeys(prefix)
	if len(entries) == 0 {
		return "", false
	}
	return entries[rand.IntN(len(entries))].Key, true
}

// toWall simulates wall clocks that were set back by an hour.
func toWall(ends int64) int64 { return ends - time.Hour.Milliseconds() }

// setFails makes operations fail from now on.
func (c *cluster) setFails(fails func(op, key string) error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fails = fails
}

// newServer returns a server for the cluster. change may modify its Config.
func (c *cluster) newServer(t testing.TB, change func(*Config)) *Server {
	t.Helper()
	m := metrics.New("")
	config := Config{
		Name: func() string { return "node-a" }, Version: "1.1.0", Port: 9000, Coordinator: c, Copies: c, Store: clusterStore{keys: c},
		Now: func() (time.Time, bool) { return time.Now(), true }, ToWall: toWall, Ready: func() error { return nil }, Members: func() int { return 3 }, IsMemberDown: func() bool { return false }, MaxValue: 1 << 20,
		Writable: func() error { return nil },
		Budget:   budget.Divide(4 << 30),
		Limits: backpressure.Limits{
			Reads: backpressure.NewRequestLimiter(512, 64<<20), Writes: backpressure.NewRequestLimiter(512, 64<<20), Requests: backpressure.NewLimiter(64 << 20), Responses: backpressure.NewLimiter(64 << 20),
		},
		OnOverload: func() {}, Metrics: m.NewCommands([]string{"get", "set", "incr"}), Log: hclog.NewNullLogger(), EventLog: hclog.NewNullLogger(),
	}
	config.PubSub = newLoneHub(t)
	config.KeyEvents = keyevents.New(keyevents.Config{Hub: config.PubSub, Store: config.Store, Coordinator: c})
	if change != nil {
		change(&config)
	}
	config.Coordinator = beginning{config.Coordinator}
	var grants func() []token.Grant
	if config.LookupToken != nil {
		grants = func() []token.Grant { return nil }
	}
	m.AddApplications(c, grants)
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

func (c *cluster) UpdateUnbatched(
	ctx context.Context, key string, level replication.Level, change access.Change,
) (replication.Receipt, error) {
	return c.Update(ctx, key, level, change)
}

func (c *cluster) HasAtomicZero() bool { return false }
