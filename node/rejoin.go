package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/cluster/aside"
	"github.com/protocol7/snakes/node/internal/cluster/joincheck"
	"github.com/protocol7/snakes/node/internal/cluster/lifecycle"
	"github.com/protocol7/snakes/node/internal/health/supervisor"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

// restart is the state from which Serve decides whether and how a node starts again.
type restart struct {
	isServed bool // the node is run by Serve, which archives invalid data
	// rollbacks receives an error if the data of this node turns out to be an old copy.
	rollbacks chan error
	hasLeft   bool // set by Run when the node has left
	// isOutgrown is set once the keys do not fit into the memory of this replica; see leaveWhenOutgrown.
	isOutgrown atomic.Bool

	archive       *disk.ArchiveOptions // how close archives the data; nil if the data is valid
	isMerging     bool                 // the node stops in order to merge into another cluster
	isArchived    atomic.Bool          // the data has been archived
	diskWait      *aside.DiskWait      // nil unless the node was removed and is going to rejoin
	isStoreClosed atomic.Bool
}

// newTokenCheck returns the check that precedes this node's first join.
func (n *Node) newTokenCheck() *joincheck.Tokens {
	return &joincheck.Tokens{
		Usage: n.usage, Digests: n.credentials.TokenDigests, Logger: n.logger,
		IsReplica: n.cfg.Replica, UsesPassword: n.cfg.usesPassword(),
	}
}

// newMergeCheck returns the check that precedes a merge into another cluster.
func (n *Node) newMergeCheck() *joincheck.Merge {
	return &joincheck.Merge{
		Store:           n.store,
		Databases:       n.databases,
		Listed:          n.cfg.AtomicDatabases,
		HasStoredTokens: n.storedTokens.HasTokens,
		ViewAt:          n.peers.MembersAt,
		Address:         n.Address,
		FormatCommand:   n.formatCommand,
		Logger:          n.logger,
	}
}

// checkMerge implements membership.Config.CheckMerge. The check is created after the membership.
func (n *Node) checkMerge(ctx context.Context, id, address string) error {
	return n.mergeCheck.Check(ctx, id, address)
}

func (n *Node) newArchiveKeeper() *aside.Keeper {
	return &aside.Keeper{
		Dir: n.cfg.Data, Store: n.store, Logger: n.logger,
		Past:           n.membership.Past,
		SeenByMajority: n.replication.Monitor.SeenByMajority,
		HasSuspects:    n.databases.Recovery.HasSuspects,
	}
}

// mayBeVacated reports whether a node that was removed with the given error may have lost its seat to a vacancy, or
// was still returning from one. Its archive would then make space for the new copy; see package aside.
func (n *Node) mayBeVacated(cause error) bool {
	wasMember := false
	if n.membership != nil { // otherwise the saved roster has revealed the removal, and cause is precise
		wasMember, _ = n.membership.Past(n.id)
	}
	return wasMember || errors.Is(cause, membership.ErrVacated) || !n.merger.IsMerged.Load()
}

// markAndArchive archives the data as planArchive has decided, and closes the store.
func (n *Node) markAndArchive() (path string, err error) {
	if n.restart.archive.Reason == lifecycle.ReasonRemoved {
		if err := n.store.SaveState(aside.FormerIDState, []byte(n.store.NodeID())); err != nil {
			return "", errors.Join(err, n.store.Close())
		}
	}
	return n.store.Archive(*n.restart.archive)
}

// planArchive decides, from the error that stopped the node, whether and how close archives its
// data.
func (n *Node) planArchive(cause error) {
	if !n.restart.isServed || n.isLeaving.Load() {
		return
	}
	n.restart.isMerging = errors.Is(cause, membership.ErrOtherHistory)
	options, message := lifecycle.PlanArchive(cause, n.merger.IsMerged.Load())
	if errors.Is(cause, membership.ErrRemoved) {
		keepsArchive := options.Reason != lifecycle.ReasonDiscarded && !n.mayBeVacated(cause)
		n.restart.diskWait = aside.NewDiskWait(n.store, keepsArchive)
	}
	switch {
	case options == nil:
	case n.blockingDisk(nil) != "": // the node learns of its removal again after awaitDisk
	case options.Reason == lifecycle.ReasonRolledBack:
		n.logger.Error(message, "error", cause)
		if err := n.replication.SyncHistory.PrepareDiscard(); err != nil {
			n.logger.Error("cannot discard the old copy", "error", err)
			return
		}
		n.restart.archive = options
	default:
		n.logger.Warn(message)
		n.restart.archive = options
	}
}

// closeStore closes the store, archiving its data first if planArchive decided so.
func (n *Node) closeStore() error {
	defer n.restart.isStoreClosed.Store(true)
	if n.restart.archive == nil {
		return n.store.Close()
	}
	if n.restart.isMerging && n.mergeCheck != nil && n.mergeCheck.IsOutdated() {
		n.logger.Warn("restarting without archiving the data", "reason", joincheck.ErrMergeCancelled)
		return errors.Join(joincheck.ErrMergeCancelled, n.store.Close())
	}
	path, err := n.archiveData()
	if err != nil {
		return err
	}
	n.logger.Warn("data set aside", "directory", n.cfg.Data, "path", path, "reason", n.restart.archive.Reason)
	n.restart.isArchived.Store(true)
	return nil
}

// archiveReportDelay is how long archiving may take before the node reports that it is in progress.
const archiveReportDelay = 2 * time.Second

// archiveData archives the data and closes the store. If that is slow, it reports so in the log and
// on the port. It feeds the watchdog as long as the disk makes progress, because the supervisor
// would otherwise kill the process and the next one would have to start over.
func (n *Node) archiveData() (path string, err error) {
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	background.Go(func() {
		if sleep.For(ctx, archiveReportDelay) != nil {
			return
		}
		n.logger.Info("archiving data; this can take minutes if there are many deleted keys", "directory", n.cfg.Data)
		n.supervisor.Notify("STATUS=Archiving data before restarting without it")
		err := n.serveOutside(ctx, "started", "is archiving its data and will restart without it")
		if err != nil && ctx.Err() == nil {
			n.logger.Warn("the port stays closed until the data is archived", "error", err)
		}
	})
	written := func() uint64 { return uint64(n.store.BytesWritten()) }
	progress := supervisor.Progress{Syncs: written, Probe: func() error { return nil }, Rounds: written}
	background.Go(func() { n.supervisor.FeedWatchdog(ctx, progress) })
	return n.markAndArchive()
}

// blockingDisk returns the state of the disk if it keeps a removed node from rejoining, and otherwise "".
// err is the error with which the node has stopped.
func (n *Node) blockingDisk(err error) replication.Disk {
	if n.restart.diskWait == nil || n.restart.isArchived.Load() {
		return ""
	}
	return n.restart.diskWait.Blocker(err)
}

// awaitDisk returns when the disk of a removed node works again, or ctx is done. Until then the node
// responds to all requests with the reason.
func (n *Node) awaitDisk(ctx context.Context, state replication.Disk) error {
	activity := n.restart.diskWait.Describe(n.endpoint.name, state)
	n.logger.Error("this node cannot rejoin its cluster yet", "directory", n.cfg.Data, "reason", "it "+activity)
	n.supervisor.Notify("READY=1\nSTATUS=Not serving: this node " + activity)

	waiting, stop := context.WithCancel(ctx)
	defer stop()
	go func() { // not awaited, because a hung disk must not keep the process from exiting
		defer stop()
		n.restart.diskWait.Await(waiting, n.storeConfig(), n.restart.isStoreClosed.Load, n.logger)
	}()
	return n.idleOutside(waiting, "disk", activity)
}
