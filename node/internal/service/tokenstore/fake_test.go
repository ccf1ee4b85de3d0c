package tokenstore

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

const fileToken = "the-token-in-the-file"

var errPartitioned = errors.New("partitioned")

// fakeCluster is a linearizable register with three nodes, whose disks never receive the record.
type fakeCluster struct {
	nodes   []*fakeNode
	members []membership.Member

	mu     sync.Mutex
	record replication.Record
}

type fakeNode struct {
	*Store
	cluster *fakeCluster
	// isIsolated fails reads, writes and notices, and isDeaf only the notices to this node.
	isIsolated, isDeaf atomic.Bool
	// readDelay is the time from a read taking effect to its response. suspended is added to the uptime.
	readDelay, suspended atomic.Int64
	reads                atomic.Int64
}

type emptyDisk struct{}

func (emptyDisk) Lookup(string) (replication.Meta, error) {
	return replication.Meta{}, replication.ErrNotFound
}

func (emptyDisk) Get(string) (replication.Record, error) {
	return replication.Record{}, replication.ErrNotFound
}

// startCluster runs the nodes until ctx is done.
func startCluster(ctx context.Context) *fakeCluster {
	c := new(fakeCluster)
	for i := range 3 {
		c.members = append(c.members, membership.Member{
			ID: strconv.Itoa(i), Name: fmt.Sprint("n", i), Enrolled: true, Counted: true, Protocol: membership.Protocol,
		})
	}
	boot := time.Now()
	for _, m := range c.members {
		n := &fakeNode{cluster: c}
		tokens := new(atomic.Pointer[token.Set])
		file, _ := token.Parse([]byte("admin " + fileToken))
		tokens.Store(file)
		snapshot := &membership.Snapshot{ClusterID: "c", Self: m.ID, Members: c.members}
		n.Store = New(Config{
			Tokens: tokens, Coordinator: n, Disk: emptyDisk{}, Send: c.send, Logger: hclog.NewNullLogger(),
			Cluster: func() *membership.Snapshot { return snapshot },
			Uptime:  func() time.Duration { return time.Since(boot) + time.Duration(n.suspended.Load()) },
		})
		c.nodes = append(c.nodes, n)
		go n.Run(ctx)
	}
	return c
}

func (c *fakeCluster) send(_ context.Context, id string, message []byte) ([]byte, error) {
	i, _ := strconv.Atoi(id)
	if c.nodes[i].isIsolated.Load() || c.nodes[i].isDeaf.Load() {
		return nil, errPartitioned
	}
	return c.nodes[i].HandleNotice(message)
}

func (c *fakeCluster) load() replication.Record {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.record
}

func (n *fakeNode) Get(ctx context.Context, _ string, _ replication.Level) (r replication.Record, _ replication.Receipt, err error) {
	n.reads.Add(1)
	r = n.cluster.load()
	if r.Key == "" {
		err = replication.ErrNotFound
	}
	if n.isIsolated.Load() {
		err = errPartitioned
	}
	select {
	case <-time.After(time.Duration(n.readDelay.Load())):
	case <-ctx.Done():
	}
	return r, replication.Receipt{}, err
}

func (n *fakeNode) UpdateUnbatched(
	_ context.Context, _ string, _ replication.Level, change func(replication.Record) (replication.Record, bool),
) (replication.Receipt, error) {
	if n.isIsolated.Load() {
		return replication.Receipt{}, errPartitioned
	}
	c := n.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	next, write := change(c.record)
	if !write {
		return replication.Receipt{}, &replication.ConditionError{Current: c.record.Meta()}
	}
	next.Version.Wall = c.record.Version.Wall + 1
	next.Version.Origin = 1
	next.Version.Counter = uint64(next.Version.Wall)
	c.record = next
	return replication.Receipt{Version: next.Version}, nil
}

// use returns the outcome of a request, and how long it has waited.
func (n *fakeNode) use(text string, need Need) (decision, time.Duration) {
	began := time.Now()
	grant, err := n.Confirm(context.Background(), text, n.cfg.Tokens.Load().Lookup(text), need)
	switch {
	case err != nil:
		return unavailable, time.Since(began)
	case grant.Role == token.None:
		return reject, time.Since(began)
	}
	return accept, time.Since(began)
}
