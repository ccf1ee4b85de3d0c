package node

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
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
	access.LocalStore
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
