package restore

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/lockkey"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// The limits of one batch, which are those of one page of a pull.
const (
	maxBatchRecords = replication.DefaultPageRecords
	maxBatchBytes   = replication.DefaultPageBytes
)

// selectKeys sets the scope and the renumbering, whose meaning depends on the kind of database 0 in the backup and
// in the cluster.
func (r *Restorer) selectKeys(ctx context.Context, from *backup.Reader) error {
	scope := r.options.Scope
	into := r.options.Into
	r.scope = scope.Resolve(from.HasAtomicZero() || from.Header().SeparateZero)
	if into != head.None {
		r.renumbering = admin.Renumbering{From: dbnumber.Of(r.scope.Prefix), To: into}
	}
	if r.scope.DatabaseZero && into != head.None {
		r.renumbering.From = head.None
	}
	r.databases.scope = r.scope
	r.databases.renumbering = &r.renumbering
	r.databases.createsZero = into == 0
	if into != head.None || r.tokens.omitsKeys || dbnumber.Of(r.scope.Prefix) != head.None {
		return nil
	}
	return r.zero.begin(ctx, from, scope, r.databases.dryRun)
}

// restoreKeys restores the records of from in batches. It reads the next batch only after the previous one
// is written, so the client cannot send faster than the members can write.
func (r *Restorer) restoreKeys(ctx context.Context, from *backup.Reader) error {
	if r.tokens.omitsKeys {
		return r.tokens.find(from)
	}
	if err := r.databases.begin(ctx, from); err != nil {
		return err
	}
	r.onProgress()
	r.groups = make(map[string]client.RestoredGroup)
	grouper := backup.Grouper{Within: r.renumbering.Key(cmp.Or(r.scope.Prefix, from.Header().Scope.Prefix))}
	grouper.Databases = &r.databases
	for {
		record, err := from.Next()
		switch {
		case errors.Is(err, io.EOF):
			return r.finishKeys(ctx, from)
		case err != nil:
			return err
		case r.tokens.skips(from, record), r.zero.skips(record), !r.scope.Contains(record.Key):
			continue
		}
		isRestorable, err := from.IsRestorable(record)
		if err != nil {
			return err
		}
		r.count(record)
		if !isRestorable {
			r.skipped++
			continue
		}
		if record, err = r.renumbering.Record(record); err != nil {
			return err
		}
		if record.Key == "" {
			continue
		}
		if err := r.adoptHistory(ctx, record); err != nil {
			return err
		}
		if err := r.zero.note(ctx, record); err != nil {
			return err
		}
		group := grouper.GroupOf(record.Key)
		size := len(record.Key) + len(record.ContentType) + len(record.Value)
		if group != r.batchGroup || len(r.batch) == maxBatchRecords || r.batchBytes+size > maxBatchBytes {
			if err := r.flush(ctx); err != nil {
				return err
			}
		}
		record.Ends = r.target.FromWall(record.Ends)
		r.batch = append(r.batch, record)
		r.batchBytes += size
		r.batchGroup = group
	}
}

// finishKeys writes the last batch, and opens the databases.
func (r *Restorer) finishKeys(ctx context.Context, from *backup.Reader) error {
	if err := r.flush(ctx); err != nil {
		return err
	}
	if err := r.databases.finish(ctx, from); err != nil {
		return err
	}
	if err := r.zero.finish(ctx); err != nil {
		return err
	}
	// The seen set of the backup also covers the records outside the scope and the unreadable ones. A
	// node that merged it would treat those keys as deleted, and would neither pull nor restore them.
	if !r.scope.IsAll() || len(from.Unreadable()) > 0 {
		return nil
	}
	return r.to.Finish(from.Seen(), from.Collected())
}

// skipsLock reports whether a new write of saved would create or replace a lock, and then adds its key to r.locks.
// Either would revoke the present holders, or bring back one that has finished.
func (r *Restorer) skipsLock(saved, current replication.Record) bool {
	isLock := lockkey.IsLock(saved.Key, saved.ContentType, saved.Value) ||
		lockkey.IsLock(saved.Key, current.ContentType, current.Value)
	if isLock {
		r.locks = append(r.locks, saved.Key)
	}
	return isLock
}

// countUnreadable returns the number of selected records that the backup lacks.
func (r *Restorer) countUnreadable(from *backup.Reader) (count uint64) {
	for _, key := range from.Unreadable() {
		if r.scope.Contains(key) {
			count++
		}
	}
	return count
}

// counts returns the outcomes of the records so far.
func (r *Restorer) counts() replication.Restored {
	counts := r.to.Counts()
	counts.Written += r.databases.written
	counts.Skipped += r.skipped
	return counts
}

func (r *Restorer) count(record replication.Record) {
	r.selected.Bytes += uint64(len(record.Value))
	if record.Deleted {
		r.selected.Deletions++
	} else if !replication.IsInternalKey(record.Key) {
		r.selected.Keys++
	}
}

// flush writes the batch, and adds its outcome to its group.
func (r *Restorer) flush(ctx context.Context) error {
	if len(r.batch) == 0 {
		return nil
	}
	before := r.counts()
	apply := func(plain []replication.Record) error { return r.to.Apply(ctx, plain) }
	skipped, err := r.databases.route(ctx, r.batch, apply)
	if err != nil {
		return err
	}
	r.skipped += skipped
	after := r.counts()
	group := r.groups[r.batchGroup]
	group.Prefix = r.batchGroup
	group.Written += after.Written - before.Written
	group.Present += after.Present - before.Present
	group.Newer += after.Newer - before.Newer
	group.Forgotten += after.Purged - before.Purged
	group.Skipped += after.Skipped - before.Skipped
	r.groups[r.batchGroup] = group

	r.onProgress()
	r.batch = nil // not reused, because a slow replica may still be reading it
	r.batchBytes = 0
	return nil
}

// sortedGroups returns the outcome for each group, ordered by prefix.
func (r *Restorer) sortedGroups() []client.RestoredGroup {
	return slices.SortedFunc(maps.Values(r.groups), func(a, b client.RestoredGroup) int {
		return strings.Compare(a.Prefix, b.Prefix)
	})
}
