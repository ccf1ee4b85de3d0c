package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/sleep"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/replication"
)

const (
	syncCheckInterval = 250 * time.Millisecond // between two checks whether this node is synced
	archiveRetryPause = 10 * time.Second       // before an archive is tried again after an error
	maxArchiveRecords = 100                    // written at a time
	maxArchiveBytes   = 1 << 20                // written at a time
)

// mergeArchives merges the data that was archived and not merged yet, once this node is synced.
// Archives are those of package disk. It returns when the other members have that data, too, or
// when ctx ends.
func (n *Node) mergeArchives(ctx context.Context) {
	archives, err := n.findUnmerged()
	for ; err != nil; archives, err = n.findUnmerged() {
		n.logger.Error("cannot read archived data", "error", err, "again_in", archiveRetryPause)
		if sleep.For(ctx, archiveRetryPause) != nil {
			return
		}
	}
	for _, archive := range archives {
		for !n.replication.Syncer.Synced() {
			if sleep.For(ctx, syncCheckInterval) != nil {
				return
			}
		}
		for err := n.mergeArchive(ctx, archive); err != nil; err = n.mergeArchive(ctx, archive) {
			if ctx.Err() != nil {
				return
			}
			n.logger.Warn("cannot merge archived data yet", "path", archive.Path, "error", err, "again_in", archiveRetryPause)
			if sleep.For(ctx, archiveRetryPause) != nil {
				return
			}
		}
	}
	n.isMerged.Store(true)
}

// findUnmerged returns the archives that are not merged yet, and sets isMerged accordingly.
func (n *Node) findUnmerged() ([]disk.Archive, error) {
	archives, err := n.store.Archives()
	if err != nil {
		return nil, err
	}
	archives = slices.DeleteFunc(updateReasons(archives), func(a disk.Archive) bool { return a.Settled })
	n.isMerged.Store(len(archives) == 0)
	return archives, nil
}

// updateReasons returns a copy of archives, which are sorted from oldest to newest, with their
// present reasons. All archives from before a removal of the node count as removed: the other
// members have not waited for the node before they dropped tombstones, so none of its records may
// be written again.
func updateReasons(archives []disk.Archive) []disk.Archive {
	archives = slices.Clone(archives)
	isRemoved := false
	for i := range slices.Backward(archives) {
		if isRemoved = isRemoved || archives[i].Reason == reasonRemoved; isRemoved {
			archives[i].Reason = reasonRemoved
		}
	}
	return archives
}

// mergeArchive writes the records of an archive that no member has: those that are missing in the
// seen set of this node, which is synced. If a newer value exists, the record becomes a conflicting
// value.
//
// The records of a removed node may be older than deletes that have no tombstone any more. So they
// only ever become conflicting values.
//
// The archive is settled only when the others have all of that, see awaitCopies. So a node that is
// restarted before waits for them again.
func (n *Node) mergeArchive(ctx context.Context, archive disk.Archive) error {
	var missing, damaged int
	var batch []replication.Record
	batchBytes := 0
	seen := n.store.Seen()
	for record, err := range n.store.Records(archive.Path) {
		switch {
		case errors.Is(err, replication.ErrDamaged):
			damaged++
			continue
		case err != nil:
			return err
		case seen.Has(record.Version.Dot):
			continue
		}
		missing++
		batch = append(batch, record)
		batchBytes += len(record.Value)
		if len(batch) >= maxArchiveRecords || batchBytes >= maxArchiveBytes {
			if err := n.writeArchived(archive, batch); err != nil {
				return err
			}
			batch = nil
			batchBytes = 0
		}
	}
	if err := n.writeArchived(archive, batch); err != nil {
		return err
	}
	if err := n.awaitCopies(ctx); err != nil {
		return err
	}
	if err := n.store.Settle(archive.Path); err != nil {
		return err
	}
	fields := []any{"path", archive.Path, "records", missing, "damaged", damaged}
	switch {
	case missing == 0 && damaged == 0:
		n.logger.Info("the cluster has all archived data", fields...)
	case missing == 0:
		n.logger.Warn("the cluster has all archived data except unreadable records", fields...)
	case archive.Reason != reasonRemoved:
		n.logger.Warn("rewrote records that existed only in the archived data", fields...)
	default:
		n.logger.Warn("records that existed only in the archived data are kept as conflicting values; see snakes conflicts", fields...)
	}
	return nil
}

func (n *Node) writeArchived(archive disk.Archive, batch []replication.Record) error {
	if archive.Reason == reasonRemoved {
		return n.replication.Replica.Keep(batch)
	}
	for i, outcome := range n.replication.Replica.Merge(batch) {
		if outcome.Err != nil {
			return fmt.Errorf("rewrite %s: %w", batch[i].Key, outcome.Err)
		}
	}
	return nil
}

// awaitCopies returns nil once as many members have all that this node has now as a write at the
// default level needs. The others pull it from this node, as they do with writes that they missed.
// The error is that of ctx.
func (n *Node) awaitCopies(ctx context.Context) error {
	merged := n.replication.Replica.Seen()
	for {
		if writes, known := n.replication.Monitor.UnderReplicated(merged); known && writes == 0 {
			return nil
		}
		if sleep.For(ctx, syncCheckInterval) != nil {
			return ctx.Err()
		}
	}
}

// checkMerged returns what is left to do with data that was set aside, or nil.
func (n *Node) checkMerged() error {
	if n.isMerged.Load() {
		return nil
	}
	const what = "this node is still replicating its archived data to the other members"
	if writes, _ := n.replication.Monitor.UnderReplicated(n.replication.Replica.Seen()); writes > 0 {
		return fmt.Errorf("%s: %s still on too few members, and reads through other members may return 404 for those keys", what, verdict.Count(int(writes), "record is", "records are"))
	}
	return errors.New(what)
}
