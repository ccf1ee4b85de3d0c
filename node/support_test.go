package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/cluster/peer"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/secret"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
	_ "github.com/protocol7/snakes/test/support/seed" // fixes the seed of property tests
)

func TestMain(m *testing.M) { nodetest.Main(m) }

// running is a node that serves until the test ends.
type running struct {
	*Node
	*nodetest.Running
}

func run(t testing.TB, cfg Config) *running {
	t.Helper()
	return started(t, mustOpen(t, cfg))
}

// mustOpen returns a node that does not run yet.
func mustOpen(t testing.TB, cfg Config) *Node {
	t.Helper()
	if cfg.Data == "" {
		cfg.Data = t.TempDir()
	}
	if testing.Verbose() {
		cfg.Logger = nodetest.NewLogger(t)
	}
	n, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// started runs n until the test ends.
func started(t testing.TB, n *Node) *running {
	t.Helper()
	return &running{n, nodetest.Start(t, n)}
}

// runCluster runs nodes with these names as a cluster in which all are alive and accept watches. A new member rejects
// watches until it has compared its data with that of every other member.
func runCluster(t testing.TB, cfg Config, names ...string) (nodes []*running) {
	t.Helper()
	for _, cfg.Name = range names {
		nodes = append(nodes, run(t, cfg))
		cfg.Join = []string{nodes[0].Address()}
	}
	nodetest.AwaitStates(t, fmt.Sprintf("%d:%s", len(names), strings.Repeat(" alive", len(names))), nodes...)
	for _, n := range nodes {
		cluster.Await(t, 20*time.Second, "a watch at "+n.Name(), func() error {
			w, err := n.replication.Replica.Watch(replication.Scope{}, nil)
			if err == nil {
				w.Close()
			}
			return err
		})
	}
	return nodes
}

func runTwo(t testing.TB, cfg Config) (a, b *running) {
	t.Helper()
	nodes := runCluster(t, cfg, "a", "b")
	return nodes[0], nodes[1]
}

func runThree(t testing.TB, cfg Config) (a, b, c *running) {
	t.Helper()
	nodes := runCluster(t, cfg, "a", "b", "c")
	return nodes[0], nodes[1], nodes[2]
}

// createDatabase creates database 9.
func (r *running) createDatabase(t testing.TB, settings head.Settings) {
	t.Helper()
	nodetest.Await(t, "a ready node", func() bool { return r.status.Ready() == nil })
	// On a busy machine, a member can miss a deadline. Create is idempotent.
	nodetest.Await(t, "the creation of database 9", func() bool {
		_, err := r.databases.Catalogue.Create(t.Context(), 9, settings)
		if err != nil {
			t.Logf("cannot create database 9 yet: %v", err)
			time.Sleep(time.Second)
		}
		return err == nil
	})
}

// countRecords returns the number of live records with a prefix, including internal ones.
func (r *running) countRecords(prefix string) (count int) {
	for key, meta := range r.store.Scan("") {
		if strings.HasPrefix(key, prefix) && !meta.Deleted {
			count++
		}
	}
	return count
}

// serve runs a node with Serve until the test finishes. The returned function stops the node and
// returns the result of Serve.
func serve(t *testing.T, cfg Config) (end func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- Serve(ctx, cfg) }()
	end = func() error {
		cancel()
		select {
		case err := <-done:
			done <- err
			return err
		case <-time.After(30 * time.Second):
			return errors.New("Serve has not ended")
		}
	}
	t.Cleanup(func() {
		if err := end(); err != nil {
			t.Errorf("serve %s: %v", cfg.Name, err)
		}
	})
	return end
}

var await = webtest.Await

// startServer starts a node that runs until the test ends.
func startServer(t testing.TB, cfg Config) *Server {
	t.Helper()
	if cfg.Data == "" {
		cfg.Data = t.TempDir()
	}
	s, err := Start(t.Context(), cfg)
	cluster.Must(t, err)
	t.Cleanup(func() { _ = s.Close() }) // the tests that depend on the result check it
	return s
}

// startReady is like startServer, and also waits until the node is ready.
func startReady(t testing.TB, cfg Config) *Server {
	t.Helper()
	s := startServer(t, cfg)
	cluster.Must(t, s.WaitReady(nodetest.Within(t, 30*time.Second)))
	return s
}

func putText(ctx context.Context, s *Server, key, text string) error {
	_, err := s.Client().Put(ctx, key, client.Value{Data: []byte(text)}, client.Default)
	return err
}

// These are the ids of the partial nodes in these tests.
const (
	idLone  = "0000000000000000000000000000000a"
	idOther = "0000000000000000000000000000000b"
)

// idleRoster is an empty roster that accepts and ignores every update.
type idleRoster struct{}

func (idleRoster) Stamp() string                                 { return "s1" }
func (idleRoster) State() []byte                                 { return nil }
func (idleRoster) Merge([]byte) error                            { return nil }
func (idleRoster) Rejected(error)                                {}
func (idleRoster) Admit(context.Context, membership.Hello) error { return nil }
func (idleRoster) HandleMessage(context.Context, membership.Hello, []byte) ([]byte, error) {
	return nil, membership.ErrBadMessage
}

// newAsking returns a peer client that identifies itself as node id, at the address that from
// returns.
func newAsking(id string, from func() string, addresses func(id string) (string, bool), identity *secret.Identity, log io.Writer) *peer.Client {
	return peer.NewClient(peer.ClientConfig{
		Hello:     func() membership.Hello { return membership.Hello{ID: id, ClusterID: "c1", Address: from(), Origin: 1} },
		Addresses: addresses, Roster: idleRoster{}, Clock: version.NewClock(nil, version.Timestamp{}), Identity: identity,
		MaxQueuedBytes: 64 << 20, BodyMemory: backpressure.NewLimiter(128 << 20), Logger: hclog.New(&hclog.LoggerOptions{Output: log}),
	})
}

// numbered returns the n-th version of one origin.
func numbered(n uint64) version.Version {
	return version.Version{
		Wall: time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC).UnixNano(), Origin: 0xabc, Counter: n,
	}
}
