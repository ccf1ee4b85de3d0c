package api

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
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// parseBackupScope returns the keys that the parameters db and prefix select.
func parseBackupScope(args arguments) (backup.Scope, error) {
	for _, name := range []string{"db", "prefix"} {
		if text, present := args.lookup(name); present && text == "" {
			return backup.Scope{}, errkind.Errorf(errkind.ErrBadParameter,
				"%s must not be empty. Omit it to select all keys.", name)
		}
	}
	database, _ := args.lookup("db")
	prefix, _ := args.lookup("prefix")
	scope, err := backup.ParseScope(database, encodeIfNeeded(prefix))
	if err != nil {
		return backup.Scope{}, errkind.Errorf(errkind.ErrBadParameter, "%v.", err)
	}
	return scope, nil
}

// parseInto returns the number under which the database of scope is restored, or engine.None.
func parseInto(args arguments, scope backup.Scope) (int, error) {
	text, present := args.lookup("into")
	if !present {
		return engine.None, nil
	}
	into, isValid := token.ParseDatabase(text)
	if !isValid || !scope.DatabaseZero && engine.NumberOf(scope.Prefix) == engine.None {
		return 0, errkind.Errorf(errkind.ErrBadParameter,
			"into needs db, and must be a number from 0 to %d.", token.MaxDatabase)
	}
	return into, nil
}

// selectKeys sets the scope and the renumbering, whose meaning depends on the kind of database 0 in the backup and
// in the cluster.
func (r *restorer) selectKeys(ctx context.Context, from *backup.Reader, scope backup.Scope, into int) error {
	r.scope = scope.Resolve(from.HasAtomicZero() || from.Header().SeparateZero)
	if into != engine.None {
		r.renumbering = engine.Renumbering{From: engine.NumberOf(r.scope.Prefix), To: into}
	}
	if r.scope.DatabaseZero && into != engine.None {
		r.renumbering.From = engine.None
	}
	r.atomic.scope = r.scope
	r.atomic.renumbering = &r.renumbering
	r.atomic.createsZero = into == 0
	if into != engine.None || r.tokens.omitsKeys || engine.NumberOf(r.scope.Prefix) != engine.None {
		return nil
	}
	return r.zero.begin(ctx, from, scope, r.atomic.dryRun)
}

// restorer restores the records of a backup that are within a scope, and counts them by group.
type restorer struct {
	to          *replication.Restore
	atomic      atomicRestorer
	tokens      tokenRestorer
	zero        zeroRestorer
	scope       backup.Scope
	renumbering engine.Renumbering
	body        *web.BodyReader
	fromWall    func(ends int64) int64

	selected backup.Trailer // the totals of the records in the scope
	skipped  uint64         // the tombstones from and for databases
	groups   map[string]client.RestoredGroup

	// The records that have been read but not yet written. They all belong to one group and database.
	batch      []replication.Record
	batchBytes int
	batchGroup string
}

// run restores the records of from in batches. It reads the next batch only after the previous one
// is written, so the client cannot send faster than the members can write.
func (r *restorer) run(ctx context.Context, from *backup.Reader) error {
	if r.tokens.omitsKeys {
		return r.tokens.find(from)
	}
	if err := r.atomic.begin(ctx, from); err != nil {
		return err
	}
	r.body.ResetDeadline()
	r.groups = make(map[string]client.RestoredGroup)
	grouper := backup.Grouper{Within: r.renumbering.Key(cmp.Or(r.scope.Prefix, from.Header().Scope.Prefix))}
	for {
		record, err := from.Next()
		switch {
		case errors.Is(err, io.EOF):
			return r.finish(ctx, from)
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
		if err := r.zero.note(ctx, record); err != nil {
			return err
		}
		group := grouper.GroupOf(record.Key)
		size := len(record.Key) + len(record.ContentType) + len(record.Value)
		if group != r.batchGroup || len(r.batch) == restoreRecords || r.batchBytes+size > restoreBytes {
			if err := r.flush(ctx); err != nil {
				return err
			}
		}
		record.Ends = r.fromWall(record.Ends)
		r.batch = append(r.batch, record)
		r.batchBytes += size
		r.batchGroup = group
	}
}

// finish writes the last batch, and completes the restore.
func (r *restorer) finish(ctx context.Context, from *backup.Reader) error {
	if err := r.flush(ctx); err != nil {
		return err
	}
	if err := r.atomic.finish(ctx, from); err != nil {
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

// countUnreadable returns the number of selected records that the backup lacks.
func (r *restorer) countUnreadable(from *backup.Reader) (count uint64) {
	for _, key := range from.Unreadable() {
		if r.scope.Contains(key) {
			count++
		}
	}
	return count
}

// counts returns the outcomes of the records so far.
func (r *restorer) counts() replication.Restored {
	counts := r.to.Counts()
	counts.Written += r.atomic.written
	counts.Skipped += r.skipped
	return counts
}

func (r *restorer) count(record replication.Record) {
	r.selected.Bytes += uint64(len(record.Value))
	if record.Deleted {
		r.selected.Deletions++
	} else if !replication.IsInternalKey(record.Key) {
		r.selected.Keys++
	}
}

// flush writes the batch, and adds its outcome to its group.
func (r *restorer) flush(ctx context.Context) error {
	if len(r.batch) == 0 {
		return nil
	}
	before := r.counts()
	skipped, err := r.atomic.route(ctx, r.batch, func() error { return r.to.Apply(ctx, r.batch) })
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

	r.body.ResetDeadline()
	r.batch = nil // not reused, because a slow replica may still be reading it
	r.batchBytes = 0
	return nil
}

// sortedGroups returns the outcome for each group, ordered by prefix.
func (r *restorer) sortedGroups() []client.RestoredGroup {
	return slices.SortedFunc(maps.Values(r.groups), func(a, b client.RestoredGroup) int {
		return strings.Compare(a.Prefix, b.Prefix)
	})
}
