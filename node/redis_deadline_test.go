package node

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/router"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/internal/http/api"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/memory/budget"
	"github.com/protocol7/snakes/node/internal/redis"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

// pausedKeys are the keys that the writes below use. The first two start with the value 1.
var pausedKeys = []string{"k1", "k2", "k3"}

func httpRequest(line, body string, headers ...string) string {
	headers = append(headers, "Host: localhost", fmt.Sprint("Content-Length: ", len(body)))
	return line + " HTTP/1.1\r\n" + strings.Join(headers, "\r\n") + "\r\n\r\n" + body
}

func redisRequest(commands ...string) string { return strings.Join(commands, "\r\n") + "\r\n" }

// backupOf returns a backup in which each key has the value 2.
func backupOf(t *testing.T, keys ...string) string {
	var file bytes.Buffer
	writer, err := backup.NewWriter(&file, backup.Header{Cluster: "other", Time: time.Now()}, new(seen.Set))
	for i, key := range keys {
		v := version.Version{Wall: 1, Origin: 9, Counter: uint64(i + 1)}
		err = errors.Join(err, writer.Write(replication.Record{Key: key, Version: v, ContentType: "text/plain", Value: []byte("2")}))
	}
	if _, closed := writer.Close(new(seen.Set)); err != nil || closed != nil {
		t.Fatal(err, closed)
	}
	return file.String()
}

// isSampledWrite selects a plain write and an update over each protocol.
func isSampledWrite(name string) bool {
	return slices.Contains([]string{"PUT", "PUT if present", "SET", "transaction"}, name)
}

// The e2e tier covers all other kinds of write.
func TestNoPausedWriteTakesEffectLate(t *testing.T) {
	t.Parallel()
	testPausedWrites(t, isSampledWrite)
}

// testPausedWrites pauses a node for ten seconds at each step of each selected kind of write. The client
// disconnects, and eight seconds into the pause another client overwrites or deletes the keys through another
// node. Nothing that the first node does afterwards may change them.
func testPausedWrites(t *testing.T, isSelected func(name string) bool) {
	const setIfMissing = `"if redis.call('get', KEYS[1]) ~= '1' then redis.call('set', KEYS[1], 2) end"`
	for _, test := range []struct {
		name, request string
		// want is the values of pausedKeys after the request if there is no pause, with - for none.
		want string
	}{
		{"PUT", httpRequest("PUT /k1", "2"), "2 1 -"},
		{"PUT with TTL", httpRequest("PUT /k1?ttl=1h", "2"), "2 1 -"},
		{"PUT with w=1", httpRequest("PUT /k1?w=1", "2"), "2 1 -"},
		{"PUT if present", httpRequest("PUT /k1", "2", "If-Match: *"), "2 1 -"},
		{"PUT if absent", httpRequest("PUT /k1", "2", "If-None-Match: *"), "1 1 -"},
		{"PUT that keeps the TTL", httpRequest("PUT /k1?ttl=keep", "2"), "2 1 -"},
		{"renewal", httpRequest("PUT /k1?ttl=5s&value=keep", ""), "- 1 -"},
		{"DELETE", httpRequest("DELETE /k1", ""), "- 1 -"},
		{"DELETE if present", httpRequest("DELETE /k1", "", "If-Match: *"), "- 1 -"},
		{"counter", httpRequest("POST /k1?add=1", ""), "2 1 -"},
		{
			"batch",
			httpRequest("POST /-/batch", `[{"put":"k1","value":"3"},{"delete":"k1"},{"put":"k1","value":"2"},{"delete":"k2"}]`),
			"2 - -",
		},
		{"prefix delete", httpRequest("DELETE /-/keys?prefix=k", ""), "- - -"},
		{"restore as new", httpRequest("POST /-/restore?as-new=1", backupOf(t, "k1", "k2")), "2 2 -"},

		{"SET", redisRequest("SET k1 2"), "2 1 -"},
		{"MSET", redisRequest("MSET k1 2 k2 2"), "2 2 -"},
		{"SET NX", redisRequest("SET k1 2 NX"), "1 1 -"},
		{"SET XX", redisRequest("SET k1 2 XX"), "2 1 -"},
		{"INCR", redisRequest("INCR k1"), "2 1 -"},
		{"DEL", redisRequest("DEL k1 k2"), "- - -"},
		{"DEL of a missing key", redisRequest("DEL k3"), "1 1 -"},
		{"EXPIRE", redisRequest("EXPIRE k1 5"), "- 1 -"},
		{"GETDEL", redisRequest("GETDEL k1"), "- 1 -"},
		{"EVAL", redisRequest(`EVAL "return redis.call('set', KEYS[1], 2)" 1 k1`), "2 1 -"},
		{"EVAL that starts as a no-op", redisRequest("EVAL " + setIfMissing + " 1 k1"), "1 1 -"},
		{
			"EVAL on several keys",
			redisRequest(`EVAL "redis.call('incr', 'k1') redis.call('set', 'k2', 2) redis.call('del', 'k1')" 0`),
			"- 2 -",
		},
		{
			"EVAL that scans",
			redisRequest(`EVAL "for _, key in ipairs(redis.call('scan', 0)[2]) do redis.call('del', key) end" 0`),
			"- - -",
		},
		{"COPY", redisRequest("SET k1 2", "COPY k1 k2 REPLACE"), "2 2 -"},
		{"COPY to a deleted key", redisRequest("DEL k2", "COPY k1 k2"), "1 1 -"},
		{"SUNIONSTORE", redisRequest("SUNIONSTORE k1 k3"), "- 1 -"},
		{"pipeline", redisRequest("SET k1 2", "GET k2", "INCR k2"), "2 2 -"},
		{"pipeline of updates", redisRequest("INCR k1", "INCR k2"), "2 2 -"},
		{"transaction", redisRequest("MULTI", "INCR k1", "SET k2 2", "INCR k1", "EXEC"), "3 2 -"},
		{"WATCH", redisRequest("WATCH k1", "MULTI", "INCR k1", "EXEC"), "2 1 -"},
		{"RENAME", redisRequest("RENAME k1 k2"), "- 1 -"},
		{"RENAME to a new key", redisRequest("RENAME k1 k3"), "- 1 1"},
		{"RENAMENX", redisRequest("RENAMENX k1 k3"), "- 1 1"},
		{"FLUSHDB", redisRequest("FLUSHDB"), "- - -"},
		{"FLUSHALL", redisRequest("FLUSHALL"), "- - -"},
	} {
		if !isSelected(test.name) {
			continue
		}
		t.Run(test.name, func(t *testing.T) {
			for value, want := range map[string]string{"7": "7 7 7", "-": "- - -"} {
				overwrite := func(t *testing.T, n *pausableNode) { setAll(t, n, test.request, value, pausedKeys...) }
				unpaused := pauseAtEachStep(t, test.request, overwrite, func(step int, got string) {
					if got != want {
						t.Errorf("paused at step %d: got %q, want %q", step, got, want)
					}
				})
				if unpaused != test.want {
					t.Errorf("without a pause: got %q, want %q", unpaused, test.want)
				}
			}
		})
	}
}

// The pause stands for any interruption, including a crash: the check runs while the node is still paused.
func TestInterruptedRenameLeavesTheValueUnderOneName(t *testing.T) {
	t.Parallel()
	checkNames := func(t *testing.T, n *pausableNode) {
		if reply := mustSend(t, n, redisRequest("EXISTS k1 k3")); reply != ":1" {
			t.Errorf("during the pause: %s of the two names exist, want one", reply)
		}
	}
	pauseAtEachStep(t, redisRequest("RENAME k1 k3"), checkNames, func(step int, got string) {
		if got != "1 1 -" && got != "- 1 1" {
			t.Errorf("paused at step %d: got %q, want the value under either k1 or k3", step, got)
		}
	})
}

// isHTTP reports whether a request uses plain keys. The others use database 0.
func isHTTP(request string) bool { return strings.Contains(request, " HTTP/1.1\r\n") }

// setAll sets keys, or deletes them if value is "-", over the protocol of request.
func setAll(t *testing.T, n *pausableNode, request, value string, keys ...string) {
	t.Helper()
	for _, key := range keys {
		switch {
		case isHTTP(request) && value == "-":
			mustSend(t, n, httpRequest("DELETE /"+key, ""))
		case isHTTP(request):
			mustSend(t, n, httpRequest("PUT /"+key, value))
		case value == "-":
			mustSend(t, n, redisRequest("DEL "+key))
		default:
			mustSend(t, n, redisRequest("SET "+key+" "+value))
		}
	}
}

// pauseAtEachStep runs request once for each of its steps, pauses its node at that step, and calls meanwhile
// with another node during the pause. It passes the final values of pausedKeys to check. It returns the
// values after a request that was not paused.
func pauseAtEachStep(
	t *testing.T, request string, meanwhile func(*testing.T, *pausableNode), check func(step int, values string),
) (unpaused string) {
	prefix := "0/"
	if isHTTP(request) {
		prefix = ""
	}
	for step := 1; unpaused == "" && !t.Failed(); step++ {
		synctest.Test(t, func(t *testing.T) {
			cluster := newPausableCluster(t)
			a := cluster["a"]
			b := cluster["b"]
			if !isHTTP(request) {
				createDatabase(t, cluster)
			}
			setAll(t, b, request, "1", "k1", "k2")
			client, hangUp := a.dial()
			time.Sleep(2 * time.Second)
			a.pauseAt(step)
			go func() { _, _ = client.Write([]byte(request)) }() // the node may never read all of it
			time.Sleep(2 * time.Second)
			hangUp()
			if !a.isPaused() {
				a.pauseAt(-1)
				time.Sleep(time.Minute)
				unpaused = finalValues(t, b, prefix)
				return
			}
			resume := sync.OnceFunc(func() { close(a.resumed) })
			defer resume() // if meanwhile fails
			b.setDown("a")
			time.Sleep(6 * time.Second)
			meanwhile(t, b)
			time.Sleep(2 * time.Second)
			b.setDown("")
			resume()
			time.Sleep(time.Minute)
			check(step, finalValues(t, b, prefix))
		})
	}
	return unpaused
}

// mustSend sends a request that must succeed, and returns the first line of the response.
func mustSend(t *testing.T, n *pausableNode, request string) string {
	t.Helper()
	client, _ := n.dial()
	_, err := client.Write([]byte(request))
	reply, _ := bufio.NewReader(client).ReadString('\n')
	if err != nil || reply == "" || reply[0] == '-' || isHTTP(request) && !strings.HasPrefix(reply, "HTTP/1.1 2") {
		t.Fatalf("%q: got %q, %v", request, reply, err)
	}
	return strings.TrimSpace(reply)
}

// finalValues returns the newest values of pausedKeys on any replica, on which anti-entropy would converge.
func finalValues(t *testing.T, n *pausableNode, prefix string) string {
	t.Helper()
	var values []string
	for _, key := range pausedKeys {
		record, _, err := n.router.Get(t.Context(), prefix+key, replication.LevelAll)
		switch {
		case errors.Is(err, replication.ErrNotFound):
			values = append(values, "-")
		case err != nil:
			t.Fatal(err)
		default:
			values = append(values, string(record.Value))
		}
	}
	return strings.Join(values, " ")
}

// This file builds a cluster for a synctest bubble. Its nodes have the real HTTP and Redis servers and the
// real coordinator, while connections, stores and calls between nodes are in memory. Every interaction of a
// node with those is a step at which a test can pause the node.

// pauser simulates a pause of a process by blocking its goroutines at their next step.
type pauser struct {
	paused  chan struct{} // closed when the pause starts
	resumed chan struct{} // closed when it ends

	mu        sync.Mutex // guards stepsLeft
	stepsLeft int        // the pause starts when it reaches 0; negative if no pause is planned
}

func newPauser() *pauser {
	return &pauser{paused: make(chan struct{}), resumed: make(chan struct{}), stepsLeft: -1}
}

// pauseAt makes the node pause at its n-th step from now, counted from 1.
func (p *pauser) pauseAt(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stepsLeft = n
}

func (p *pauser) step() {
	p.mu.Lock()
	p.stepsLeft--
	if p.stepsLeft == 0 {
		close(p.paused)
	}
	p.mu.Unlock()
	p.wait()
}

// wait blocks while the node is paused. Unlike step, it never starts a pause.
func (p *pauser) wait() {
	if p.isPaused() {
		<-p.resumed
	}
}

func (p *pauser) isPaused() bool { return sleep.IsClosed(p.paused) && !sleep.IsClosed(p.resumed) }

// pausableNode is one node of the cluster.
type pausableNode struct {
	*pauser
	*replication.Node
	id       string
	cluster  map[string]*pausableNode
	store    *storetest.Memory
	router   router.Router
	commands *redis.Server
	view     atomic.Pointer[replication.View]
	accepted chan net.Conn
	closed   chan struct{} // closed at the end of the test
}

var pausableIDs = []string{"a", "b", "c"}

func newPausableCluster(t *testing.T) map[string]*pausableNode {
	cluster := make(map[string]*pausableNode)
	for i, id := range pausableIDs {
		n := &pausableNode{
			pauser: newPauser(), id: id, cluster: cluster, store: new(storetest.Memory),
			accepted: make(chan net.Conn), closed: make(chan struct{}),
		}
		n.setDown("")
		var err error
		n.Node, err = replication.New(replication.Config{
			Store: pausingStore{n.store, n.pauser}, State: syncedState(id), Origin: uint64(i + 1),
			Members: fixedMembers{n}, Peers: pausingPeers{from: n}, Clock: version.NewClock(time.Now, version.Timestamp{}),
		})
		if err != nil {
			t.Fatal(err)
		}
		n.Replica.Time.SetAgreed()
		t.Cleanup(n.Node.Close)
		n.addDatabases(t)
		cluster[id] = n
	}
	cluster["a"].serve(t)
	cluster["b"].serve(t)
	return cluster
}

// createDatabase creates database 0. The databases are maintained only meanwhile, because that adds steps without end.
func createDatabase(t *testing.T, cluster map[string]*pausableNode) {
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for _, n := range cluster {
		running.Go(func() { n.router.Databases.Run(ctx) })
	}
	if _, err := cluster["b"].router.Databases.Catalogue.Create(ctx, 0, head.Settings{}); err != nil {
		t.Fatal(err)
	}
}

// addDatabases sets n.router.
func (n *pausableNode) addDatabases(t *testing.T) {
	databases := router.New(router.Config{
		Store: store.Config{
			Coordinator:  n.Node,
			Replica:      n.Replica,
			Logger:       hclog.NewNullLogger(),
			Preload:      func(context.Context, []string) {}, // the records are in memory
			CheckFeature: func(membership.Feature) error { return nil },
		},
		Engine: engine.Config{
			CacheBytes:       1 << 20,
			WorkBytes:        64 << 20,
			MaxValue:         1 << 20,
			MinOmitted:       replication.MinRenewalBytes,
			RangeValues:      pausingStore{n.store, n.pauser}.Range,
			HasSlowSyncs:     func() bool { return false },
			Distance:         func(string) time.Duration { return 0 },
			HasNotifications: func(string) bool { return false },
			Redeliver:        redis.Redeliver,
			Forward: func(_ context.Context, id string, message []byte) ([]byte, error) {
				n.step()
				defer n.step()
				if n.cluster[id].isPaused() {
					return nil, context.DeadlineExceeded
				}
				return n.cluster[id].router.Databases.Engine.HandleForwarded(message)
			},
			Decode: func(number int, request []byte) (engine.Remote, error) {
				return n.commands.DecodeForwarded(number, request)
			},
		},
		Admin: admin.Config{State: syncedState(n.id)},
	})
	t.Cleanup(databases.Engine.Close)
	n.router = router.Router{Backend: pausingCoordinator{n.Node, n.pauser}, Databases: databases}
}

// setDown makes n consider the member with the given id as failed, and all others as live.
func (n *pausableNode) setDown(down string) {
	view := replication.View{Self: n.id, Cluster: "c1", Rosters: [][]string{pausableIDs}}
	for _, id := range pausableIDs {
		view.Members = append(view.Members, replication.Member{ID: id, Name: id, Live: id != down, Synced: true})
	}
	n.view.Store(replication.NewView(view, nil))
}

// serve serves both protocols until the end of the test.
func (n *pausableNode) serve(t *testing.T) {
	log := hclog.NewNullLogger()
	registry := metrics.New("")
	store := localReader{store: pausingStore{n.store, n.pauser}}
	name := func() string { return n.id }
	clock := n.Replica.Time
	handlers := api.New(api.Config{
		Name: name, MaxValue: 1 << 20, Limits: budget.Divide(16 << 30).NewLimits(64 << 20), AnyKeys: true,
		Coordinator: n.router, Databases: n.router.Databases, Store: store, ToWall: clock.ToWall, FromWall: clock.FromWall,
		Metrics: registry, Log: log, EventLog: log,
	})
	n.commands = redis.New(redis.Config{
		Writable: func() error { return nil },
		Name:     name, MaxValue: 1 << 20, Limits: handlers.Limits, Budget: budget.Divide(16 << 30), Coordinator: n.router, Databases: n.router.Databases, Store: store,
		Now: n.Replica.ClusterTime, ToWall: clock.ToWall,
		Ready:   func() error { return nil },
		Metrics: registry.NewCommands(command.Names()), Log: log, EventLog: log,
	})
	connections := clientconn.NewLimiter()
	connections.HasHungUp = func(c net.Conn) bool { return c.(*pausingConn).hasHungUp.Load() }
	var running sync.WaitGroup
	running.Go(func() {
		connections.Interruptions.Watch(t.Context(), func() bool {
			n.wait()
			return true
		})
	})
	server := web.NewServer(web.NewMux(web.Config{Guard: handlers.Check, Metrics: registry}, handlers.Routes), log)
	server.Start(clientconn.SplitHTTP(connections.Listen(pipeListener{n}, nil, log), n.commands.Serve))
	t.Cleanup(func() {
		close(n.closed)
		server.DrainAndClose(time.Second)
		_ = n.commands.Drain(context.Background())
		running.Wait()
		time.Sleep(time.Minute) // connections linger after they are closed
	})
}

// dial returns the client's end of a new connection, and a function that disconnects it. The node can
// see the disconnect only by checking for it, as if unread data were in front of it.
func (n *pausableNode) dial() (client net.Conn, hangUp func()) {
	client, server := net.Pipe()
	c := &pausingConn{Conn: server, node: n}
	n.accepted <- c
	go func() {
		<-n.closed
		_ = client.Close()
	}()
	return client, func() {
		c.hasHungUp.Store(true)
		go func() { _, _ = io.Copy(io.Discard, client) }()
	}
}

type pipeListener struct{ node *pausableNode }

func (l pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.node.accepted:
		return c, nil
	case <-l.node.closed:
		return nil, net.ErrClosed
	}
}

func (pipeListener) Close() error   { return nil }
func (pipeListener) Addr() net.Addr { return new(net.TCPAddr) }

// pausingConn is the node's end of a connection.
type pausingConn struct {
	net.Conn
	node      *pausableNode
	hasHungUp atomic.Bool
}

func (c *pausingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.node.step()
	}
	return n, err
}

func (c *pausingConn) Write(p []byte) (int, error) {
	c.node.step()
	return c.Conn.Write(p)
}

// RemoteAddr is on loopback, so that the client may restore backups without a token.
func (c *pausingConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

func (c *pausingConn) CloseWrite() error { return c.Close() }

// pausingStore has a step before each call, and after each write.
type pausingStore struct {
	*storetest.Memory
	node *pauser
}

func (s pausingStore) Lookup(key string) (replication.Meta, error) {
	s.node.step()
	return s.Memory.Lookup(key)
}

func (s pausingStore) Cached(key string) (replication.Record, bool, error) {
	s.node.step()
	return s.Memory.Cached(key)
}

func (s pausingStore) Range(span replication.Span) (replication.RangeResult, error) {
	s.node.step()
	return s.Memory.Range(span)
}

func (s pausingStore) PromiseAll(requests []replication.PromiseRequest) []replication.Outcome {
	s.node.step()
	return s.Memory.PromiseAll(requests)
}

func (s pausingStore) Apply(records []replication.Record) []replication.Outcome {
	s.node.step()
	defer s.node.step()
	return s.Memory.Apply(records)
}

// pausingCoordinator has a step between the server and the coordinator, which the deadline of a request must
// already cover.
type pausingCoordinator struct {
	*replication.Node
	node *pauser
}

func (c pausingCoordinator) Write(ctx context.Context, w replication.Write) (replication.Receipt, error) {
	c.node.step()
	return c.Node.Write(ctx, w)
}

func (c pausingCoordinator) Update(
	ctx context.Context, key string, level replication.Level, change access.Change,
) (replication.Receipt, error) {
	c.node.step()
	return c.Node.Update(ctx, key, level, change)
}

// localReader is the store as the servers see it. They call no other methods during a write.
type localReader struct {
	api.Store
	store pausingStore
}

func (r localReader) Lookup(key string) (replication.Meta, error) { return r.store.Lookup(key) }

// pausingPeers carries the calls of one node. Each has a step before it is sent and after its reply.
type pausingPeers struct {
	replication.Peers // background work does not run
	from              *pausableNode
}

// peerCall lets the caller cancel the delivery of a reply.
type peerCall func(why error)

func (c peerCall) Cancel(why error) { c(why) }

func beginCall[A any](
	p pausingPeers, id string, answer func(A, error), handle func(*replication.Replica) (A, error),
) replication.Call {
	var once sync.Once
	go func() {
		p.from.step()
		result, err := handle(p.from.cluster[id].Replica)
		p.from.step()
		once.Do(func() { answer(result, err) })
	}()
	return peerCall(func(why error) { once.Do(func() { answer(*new(A), why) }) })
}

func (p pausingPeers) BeginWrite(
	id string, records []replication.Record, _ time.Time, answer func([]replication.Outcome, error),
) replication.Call {
	return beginCall(p, id, answer, func(r *replication.Replica) ([]replication.Outcome, error) {
		return r.Write(records), nil
	})
}

func (p pausingPeers) BeginLookup(id, key string, answer func(replication.Meta, error)) replication.Call {
	return beginCall(p, id, answer, func(r *replication.Replica) (replication.Meta, error) { return r.Lookup(key) })
}

func (p pausingPeers) BeginLookupAll(id string, keys []string, answer func([]replication.Outcome, error)) replication.Call {
	return beginCall(p, id, answer, func(r *replication.Replica) ([]replication.Outcome, error) {
		outcomes := make([]replication.Outcome, len(keys))
		for i, key := range keys {
			outcomes[i].Current, outcomes[i].Err = r.Lookup(key)
		}
		return outcomes, nil
	})
}

func (p pausingPeers) BeginFetch(id, key string, answer func(replication.Record, error)) replication.Call {
	return beginCall(p, id, answer, func(r *replication.Replica) (replication.Record, error) { return r.Fetch(key) })
}

func (p pausingPeers) BeginPromises(
	id string, requests []replication.PromiseRequest, answer func([]replication.Outcome, error),
) replication.Call {
	return beginCall(p, id, answer, func(r *replication.Replica) ([]replication.Outcome, error) {
		return r.PromiseAll(requests), nil
	})
}

func (p pausingPeers) Range(_ context.Context, id string, span replication.Span) (replication.RangeResult, error) {
	p.from.step()
	defer p.from.step()
	return p.from.cluster[id].Replica.Range(span)
}

func (p pausingPeers) Exchange(_ context.Context, id string, mine replication.Status) (replication.Status, error) {
	p.from.step()
	defer p.from.step()
	return p.from.cluster[id].Replica.Status(p.from.id, mine), nil
}

func (p pausingPeers) OpenPull(context.Context, string, *seen.Set) (replication.Pull, error) {
	return replication.Pull{}, errors.ErrUnsupported
}

func (pausingPeers) Silent(string, time.Time) bool { return false }

// fixedMembers changes only when the test calls setDown.
type fixedMembers struct{ node *pausableNode }

func (m fixedMembers) View() *replication.View       { return m.node.view.Load() }
func (fixedMembers) Failed(string, time.Time, error) {}
func (fixedMembers) Responded(string)                {}
func (fixedMembers) SetSynced(bool)                  {}
func (fixedMembers) Enroll(string) error             { return nil }

// syncedState is the saved state of the node with this id, which has caught up with its cluster.
type syncedState string

func (s syncedState) LoadState(name string) ([]byte, error) {
	if name != "synced" {
		return nil, fs.ErrNotExist
	}
	return []byte("c1 " + s), nil
}

func (syncedState) SaveState(string, []byte) error { return nil }
func (syncedState) RemoveState(string) error       { return nil }
