package replication

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/coordinator"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/repair"
	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/internal/request"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/version"
)

// MaxWindow is the highest result of Config.Window.
const MaxWindow = replica.MaxWindow

// Node combines the replication components of one node. The Coordinator serves clients, the Replica
// serves other nodes, and the Repairs keep the replicas consistent in the background. It is safe
// for concurrent use.
type Node struct {
	*Coordinator
	*repair.Repairs
	Replica     *Replica
	SyncHistory *SyncHistory
}

// New returns a node that is ready to serve requests. It fails if cfg is invalid, with an error
// that lists all problems, or if cfg.State cannot be read.
func New(cfg Config) (*Node, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("replication configuration: %w", err)
	}
	cfg = cfg.WithDefaults()
	replica, err := replica.New(cfg)
	if err != nil {
		return nil, err
	}
	coordinator := coordinator.New(request.NewSender(replica, cfg.Peers, cfg.LocalQueueBytes, cfg.Logger), cfg.Window)
	return &Node{
		Coordinator: coordinator,
		Repairs:     repair.New(cfg, replica, coordinator),
		Replica:     replica,
		SyncHistory: replica.SyncHistory,
	}, nil
}

// Run runs the background tasks until ctx is done, and waits for them to exit. It must be called
// only once. It starts by reporting to Members whether this node is synced without a pull, as the
// only member of a cluster is.
func (n *Node) Run(ctx context.Context) {
	var running sync.WaitGroup
	for _, run := range []func(context.Context){n.Repairs.Run, n.SyncHistory.Run, n.Replica.KeepTime} {
		running.Go(func() { run(ctx) })
	}
	running.Wait()
	n.SyncHistory.SaveOrLog()
}

// arrivalTime is how long Await waits for missing writes. A write that was lost in transit is
// pulled within a second or two, if any live node has it.
const arrivalTime = 3 * time.Second

// Await waits until this node has seen the given writes, for at most the time that it takes to pull
// a lost write. After it returns nil, GetWithLocal and ListWithLocal return data that is at least as new as
// those writes. It does not wait for a write-back while this node's disk rejects writes and a majority is
// available; see UnseenError.AskMajority.
//
// For a Get, key is the key to read, and a newer record of that key also satisfies a write. For a
// List, key is empty. The error is that of ctx, an *UnseenError, or ErrBehind if this node cannot
// take part in reads at the given level.
func (n *Node) Await(ctx context.Context, key string, level Level, writes []version.Version) error {
	hasArrived := func(v version.Version) bool {
		if n.Replica.Seen().Has(v.Dot) {
			return true
		}
		current, err := n.Replica.Store.Lookup(key)
		return err == nil && (current.Version.Compare(v) >= 0 || current.Version.IsSameWrite(v))
	}
	began := time.Now()
	return wait.Until(ctx, func() (bool, error) {
		view := n.Replica.Members.View()
		if !(quorum.Rule{View: view, Level: level, Read: true}).CanReadSelf() {
			return false, ErrBehind
		}
		missing := slices.IndexFunc(writes, func(v version.Version) bool { return !hasArrived(v) })
		if missing < 0 {
			return true, nil
		}
		isWriteBack := writes[missing].IsWriteBack()
		mayArrive := !view.Alone && !(isWriteBack && view.ShouldAskMajority())
		if mayArrive && time.Since(began) < arrivalTime {
			return false, nil
		}
		// Only an exchange that finished at least an interval after began is certain to have
		// started after the write.
		unseen := n.Monitor.Unseen(writes[missing], began.Add(repair.Interval))
		unseen.AskMajority = isWriteBack && !unseen.Lost && view.CanReadMajority()
		return false, unseen
	})
}
