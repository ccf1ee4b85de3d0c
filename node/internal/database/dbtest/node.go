package dbtest

import (
	"context"
	"io/fs"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

// soleMember is the membership and the saved state of a cluster of one node.
type soleMember struct{}

// View returns a roster whose only member is this node.
func (soleMember) View() *replication.View {
	return replication.NewView(replication.View{
		Self: "a", Cluster: "c", Rosters: [][]string{{"a"}},
		Members: []replication.Member{{ID: "a", Name: "a", Live: true, Synced: true}},
	}, nil)
}

// Failed has no effect, because the node has no peers.
func (soleMember) Failed(string, time.Time, error) {}

// Responded has no effect, because the node has no peers.
func (soleMember) Responded(string) {}

// Enroll accepts any node, but does not change the roster.
func (soleMember) Enroll(string) error { return nil }

// SetSynced has no effect, because the node is always synced.
func (soleMember) SetSynced(bool) {}

// LoadState always returns fs.ErrNotExist.
func (soleMember) LoadState(string) ([]byte, error) { return nil, fs.ErrNotExist }

// SaveState discards the state.
func (soleMember) SaveState(string, []byte) error { return nil }

// RemoveState has no effect, because no state is saved.
func (soleMember) RemoveState(string) error { return nil }

// NoState returns a saved state that is always empty.
func NoState() replication.State { return soleMember{} }

// Node is the only member of its cluster. It implements store.Coordinator.
type Node struct {
	*replication.Node
	// Store reads its records.
	Store *store.Store

	// HidesCommit makes the next commit succeed, but report an unknown outcome.
	HidesCommit atomic.Bool
	// IsBehind makes Confirm slow, and makes it report every record as stale.
	IsBehind atomic.Bool
	// IsFull makes Writable report a full disk.
	IsFull atomic.Bool
	// FailsWriteBacks makes all write-backs miss their quorum.
	FailsWriteBacks atomic.Bool
	// CommitTime is how long each commit takes, and RecordTime how long the write-back of each record does.
	CommitTime, RecordTime atomic.Int64
}

// NewNode returns a node without records, which is closed at the end of the test.
func NewNode(t *testing.T) *Node {
	node, err := replication.New(replication.Config{
		Store: new(storetest.Memory), State: soleMember{}, Members: soleMember{}, Origin: 0xa,
		Peers: struct{ replication.Peers }{}, Clock: version.NewClock(time.Now, version.Timestamp{}),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	node.Replica.Time.SetAgreed()
	n := &Node{Node: node}
	n.Store = store.New(store.Config{
		Coordinator:  n,
		Replica:      node.Replica,
		Preload:      func(context.Context, []string) {}, // the records are in memory
		CheckFeature: func(membership.Feature) error { return nil },
		Logger:       hclog.NewNullLogger(),
	})
	return n
}

// Memory returns the records, which a test can corrupt or remove.
func (n *Node) Memory() *storetest.Memory { return n.Replica.Store.(*storetest.Memory) }

// StoredKeys returns the keys of the live records with a prefix.
func (n *Node) StoredKeys(prefix string) (keys []string) {
	for key, meta := range n.Store.LocalRecords(prefix) {
		if !meta.Deleted {
			keys = append(keys, key)
		}
	}
	return keys
}

// UpdateHead implements store.Coordinator.
func (n *Node) UpdateHead(
	ctx context.Context, key string, s *replication.Series, c func(replication.Record) (replication.Record, bool),
) (replication.Receipt, error) {
	result, err := n.Node.UpdateHead(ctx, key, s, c)
	time.Sleep(time.Duration(n.CommitTime.Load()))
	if err == nil && n.HidesCommit.Swap(false) {
		err = &replication.QuorumError{Need: 1, Written: replication.WrittenUnknown}
	}
	return result, err
}

// WriteBack implements store.Coordinator.
func (n *Node) WriteBack(
	ctx context.Context, records []replication.Record, l replication.Level,
) (replication.Receipt, []replication.KeyVersion, error) {
	if n.FailsWriteBacks.Load() {
		return replication.Receipt{}, nil, &replication.QuorumError{Need: 1}
	}
	time.Sleep(time.Duration(n.RecordTime.Load()) * time.Duration(len(records)))
	return n.Node.WriteBack(ctx, records, l)
}

// Confirm implements store.Coordinator.
func (n *Node) Confirm(
	ctx context.Context, known []replication.KeyVersion, maxBytes int64,
) (stale []replication.Record, _ []replication.KeyVersion, _ error) {
	for _, k := range known {
		stale = append(stale, replication.Record{Key: k.Key})
	}
	if !n.IsBehind.Load() {
		return n.Node.Confirm(ctx, known, maxBytes)
	}
	time.Sleep(10 * time.Millisecond) // a round trip, on the fake clock
	return stale, nil, nil
}

// Writable implements store.Coordinator.
func (n *Node) Writable() error {
	if n.IsFull.Load() {
		return replication.ErrDiskFull
	}
	return n.Node.Writable()
}
