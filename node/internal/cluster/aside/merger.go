package aside

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/cluster/lifecycle"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/router"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/service/tokenstore"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/replication"
)

const (
	syncCheckInterval = 250 * time.Millisecond // between checks of replication progress
	archiveRetryPause = 10 * time.Second       // before retrying after an error
)

// A [Merger] writes the records in batches. A batch ends when it reaches either limit.
const (
	MaxBatchRecords = 100
	maxBatchBytes   = 1 << 20
)

// Merger rewrites the archived records that the cluster lacks. FindUnmerged needs only Store, so a node can call it
// before it creates its other components.
type Merger struct {
	Dir         string // the data directory
	Store       *disk.Store
	Replication *replication.Node
	Databases   router.Databases
	Logger      hclog.Logger

	// IsMerged is set when no archive remains to be merged.
	IsMerged atomic.Bool
}

// Run waits until this node is synced, and then merges each unsettled disk.Archive into
// the live data. It returns when the merged records are replicated or ctx is done.
func (m *Merger) Run(ctx context.Context) {
	archives, err := m.FindUnmerged()
	for ; err != nil; archives, err = m.FindUnmerged() {
		m.Logger.Error("cannot read archived data", "error", err, "again_in", archiveRetryPause)
		if sleep.For(ctx, archiveRetryPause) != nil {
			return
		}
	}
	for _, archive := range archives {
		if archive.Reason == lifecycle.ReasonDiscarded {
			m.deleteArchive(archive)
			continue
		}
		for !m.Replication.Syncer.Synced() {
			if sleep.For(ctx, syncCheckInterval) != nil {
				return
			}
		}
		for err := m.Merge(ctx, archive); err != nil; err = m.Merge(ctx, archive) {
			if ctx.Err() != nil {
				return
			}
			m.Logger.Warn("cannot merge archived data yet",
				"path", archive.Path, "error", err, "again_in", archiveRetryPause)
			if sleep.For(ctx, archiveRetryPause) != nil {
				return
			}
		}
	}
	m.IsMerged.Store(true)
}

// deleteArchive deletes the old data of a replica. After an error or a crash, the next start retries.
func (m *Merger) deleteArchive(archive disk.Archive) {
	if err := os.RemoveAll(filepath.Join(m.Dir, filepath.FromSlash(archive.Path))); err != nil {
		m.Logger.Warn("cannot delete the old data of this replica", "path", archive.Path, "error", err)
	}
}

// FindUnmerged returns the archives that have not been merged yet, and updates IsMerged.
func (m *Merger) FindUnmerged() ([]disk.Archive, error) {
	archives, err := m.Store.Archives()
	if err != nil {
		return nil, err
	}
	archives = slices.DeleteFunc(updateReasons(archives), func(a disk.Archive) bool { return a.Settled })
	m.IsMerged.Store(len(archives) == 0)
	return archives, nil
}

// updateReasons returns a copy of archives, which must be sorted from oldest to newest, in which
// every archive from before a removal of this node has lifecycle.ReasonRemoved. After a removal, the other
// members purge tombstones without waiting for this node, so rewriting any of its older records
// could resurrect a deleted key.
func updateReasons(archives []disk.Archive) []disk.Archive {
	archives = slices.Clone(archives)
	isRemoved := false
	for i := range slices.Backward(archives) {
		isRemoved = isRemoved || archives[i].Reason == lifecycle.ReasonRemoved
		if isRemoved && archives[i].Reason != lifecycle.ReasonDiscarded {
			archives[i].Reason = lifecycle.ReasonRemoved
		}
	}
	return archives
}

// Merge writes the archived records that no member has. This node is synced, so those are
// the records that are missing from its seen set. A record whose key has a newer value becomes a
// conflicting value.
//
// The records of a removed node may predate deletes whose tombstones have been purged, so they
// always become conflicting values. So do values from or for a database, which only a transaction
// may write. Such a database becomes suspect.
//
// The archive is marked as settled only after awaitCopies succeeds. A node that restarts before
// then waits for the copies again.
func (m *Merger) Merge(ctx context.Context, archive disk.Archive) error {
	var missing, damaged, skipped int
	var batch []replication.Record
	batchBytes := 0
	suspect := make(map[int]bool)
	seen := m.Store.Seen()
	for record, err := range m.Store.Records(archive.Path) {
		switch {
		case errors.Is(err, replication.ErrDamaged):
			damaged++
			continue
		case err != nil:
			return err
		case seen.Has(record.Version.Dot), store.IsEmptyHead(record):
			continue
		case record.Key == admin.SharedMarkKey && !admin.IsSharedMark(record): // it concerned other keys
			continue
		case tokenstore.IsKey(record.Key) && archive.Reason != lifecycle.ReasonRolledBack:
			// A cloned machine has the ID of this cluster, so its record could undo a revocation.
			if !tokenstore.IsEmpty(record.Value) {
				m.Logger.Warn("the archived data has other stored tokens, which are not merged; "+
					"see snakes token list --stored for the valid ones", "path", archive.Path)
			}
			continue
		}
		// The cluster has continued without a removed node, so it needs nothing from that data.
		number := m.Databases.Recovery.LacksRecord(record)
		if number != head.None && archive.Reason != lifecycle.ReasonRemoved {
			suspect[number] = true
		}
		if isDatabaseStructure(record) {
			skipped++
			continue
		}
		missing++
		batch = append(batch, record)
		batchBytes += len(record.Value)
		if len(batch) >= MaxBatchRecords || batchBytes >= maxBatchBytes {
			if err := m.writeArchived(archive, batch); err != nil {
				return err
			}
			batch = nil
			batchBytes = 0
		}
	}
	if err := m.writeArchived(archive, batch); err != nil {
		return err
	}
	for number := range suspect {
		if err := m.Databases.Recovery.MarkSuspect(ctx, number); err != nil {
			return fmt.Errorf("mark database %d as suspect: %w", number, err)
		}
	}
	if err := m.awaitCopies(ctx); err != nil {
		return err
	}
	if err := m.Store.MarkMerged(archive.Path); err != nil {
		return err
	}
	fields := []any{"path", archive.Path, "records", missing, "damaged", damaged}
	switch {
	case skipped > 0:
		m.Logger.Warn("merged the archived data except for Redis databases, which only a backup can restore; "+
			"see snakes conflicts for their small values", append(fields, "skipped", skipped)...)
	case missing == 0 && damaged == 0:
		m.Logger.Info("the cluster has all archived data", fields...)
	case missing == 0:
		m.Logger.Warn("the cluster has all archived data except unreadable records", fields...)
	case archive.Reason != lifecycle.ReasonRemoved:
		m.Logger.Warn("rewrote records that existed only in the archived data", fields...)
	default:
		m.Logger.Warn(
			"records that existed only in the archived data are kept as conflicting values; see snakes conflicts",
			fields...)
	}
	return nil
}

// isDatabaseStructure reports whether a record is meaningful only in the state of the database that
// has written it: a head, or the root or a page of a large collection.
func isDatabaseStructure(r replication.Record) bool {
	return strings.HasPrefix(r.Key, replication.HeadPrefix) ||
		r.Version.IsWriteBack() && (replication.IsInternalKey(r.Key) || collection.IsPaged(r.ContentType))
}

func (m *Merger) writeArchived(archive disk.Archive, batch []replication.Record) error {
	end := m.Databases.Catalogue.BeginRangeWrite()
	defer end(nil)
	var conflicting, merged []replication.Record
	for _, r := range batch {
		isInDatabase := m.Databases.Store.DatabaseOf(r.Key) != head.None
		if archive.Reason == lifecycle.ReasonRemoved || r.Version.IsWriteBack() || isInDatabase {
			conflicting = append(conflicting, r)
		} else {
			merged = append(merged, r)
		}
	}
	if err := m.Replication.Replica.KeepAsConflicts(conflicting); err != nil {
		return err
	}
	for i, outcome := range m.Replication.Replica.Merge(merged) {
		if outcome.Err != nil {
			return fmt.Errorf("rewrite %s: %w", merged[i].Key, outcome.Err)
		}
	}
	return nil
}

// awaitCopies waits until everything that this node currently has is on as many members as a write
// at the default consistency level requires. The other members pull the records as they would any
// missed write. It returns an error only if ctx is done.
func (m *Merger) awaitCopies(ctx context.Context) error {
	merged := m.Replication.Replica.Seen()
	for {
		if writes, known := m.Replication.Monitor.UnderReplicated(merged); known && writes == 0 {
			return nil
		}
		if sleep.For(ctx, syncCheckInterval) != nil {
			return ctx.Err()
		}
	}
}

// Check returns nil if all archives are merged, and otherwise an error that describes the
// remaining work.
func (m *Merger) Check() error {
	if m.IsMerged.Load() {
		return nil
	}
	const what = "this node is still replicating its archived data to the other members"
	if writes, _ := m.Replication.Monitor.UnderReplicated(m.Replication.Replica.Seen()); writes > 0 {
		return fmt.Errorf(
			"%s: %s still on too few members, and reads through other members may return 404 for those keys",
			what, text.Count(int(writes), "record is", "records are"))
	}
	return errors.New(what)
}
