package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/router"
	"github.com/protocol7/snakes/replication"
)

// databaseRestorer replaces the databases that exist in a backup or in the cluster.
type databaseRestorer struct {
	target          router.Databases // zero only in tests of ordinary backups
	scope           backup.Scope
	renumbering     *admin.Renumbering
	replace, dryRun bool
	// createsZero is set if database 0 is the target of a renumbering, even from ordinary keys.
	createsZero bool

	savedScope backup.Scope // of the backup
	// unfinished has the databases that are closed to clients, or would be without dryRun.
	unfinished map[int]*databaseRestore
	// replaced, omitted and suspect list databases. written counts the client keys of the backup, and deleted
	// those that the databases had before.
	replaced, omitted, suspect []int
	written, deleted           uint64
}

type databaseRestore struct {
	*admin.Restore                        // nil in a dry run
	saved          *backup.AtomicDatabase // nil if the backup has its keys as ordinary ones
}

// begin creates and empties the selected databases of a backup. It checks and creates all of
// them before it deletes any key.
func (r *databaseRestorer) begin(ctx context.Context, from *backup.Reader) error {
	r.savedScope = from.Header().Scope
	r.unfinished = make(map[int]*databaseRestore)
	var selected []backup.AtomicDatabase
	var missing []int
	for _, saved := range from.AtomicDatabases() {
		switch isSelected, err := admin.Selects(r.scope, saved.Number); {
		case err != nil:
			return err
		case !isSelected:
			continue
		case saved.Omitted:
			r.omitted = append(r.omitted, saved.Number)
			continue
		}
		saved, err := r.renumbering.Database(saved)
		if err != nil {
			return err
		}
		current, err := r.target.Catalogue.CheckRestore(ctx, saved.Number, r.replace)
		if err != nil {
			return err
		}
		if current.State == head.Absent && !r.dryRun {
			missing = append(missing, saved.Number)
		}
		selected = append(selected, saved)
	}
	if r.createsZero && len(selected) == 0 {
		current, err := r.target.Catalogue.CheckRestore(ctx, 0, r.replace)
		if err != nil {
			return err
		}
		if current.State == head.Absent && !r.dryRun {
			missing = append(missing, 0)
		}
	}
	for _, number := range missing {
		// An interrupted creation would close the database until it times out.
		_, err := r.target.Catalogue.Create(context.WithoutCancel(ctx), number, head.Settings{})
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	for _, saved := range selected {
		if err := r.beginDatabase(ctx, saved.Number, &saved); err != nil {
			return err
		}
	}
	return nil
}

func (r *databaseRestorer) beginDatabase(ctx context.Context, number int, saved *backup.AtomicDatabase) error {
	if r.dryRun {
		current, err := r.target.Catalogue.CheckRestore(ctx, number, r.replace)
		if err == nil {
			r.unfinished[number] = &databaseRestore{saved: saved}
			r.deleted += uint64(max(0, current.Keys))
		}
		return err
	}
	restore, err := r.target.Recovery.BeginRestore(ctx, number, r.replace)
	if err == nil {
		r.unfinished[number] = &databaseRestore{restore, saved}
		r.deleted += uint64(max(0, restore.Deleted))
	}
	return err
}

// route writes a batch of one database through its head, or passes it to ordinary. It returns the
// number of tombstones that it has skipped.
func (r *databaseRestorer) route(
	ctx context.Context, batch []replication.Record, ordinary func() error,
) (skipped uint64, err error) {
	number := backup.OwnerOf(batch[0].Key)
	if r.target.Catalogue == nil || number == head.None {
		return 0, ordinary()
	}
	if r.unfinished[number] == nil {
		// A listed database may be about to be created. Its head decides below.
		_, _ = r.target.Catalogue.Resolve(ctx, number, replication.LevelQuorum, false)
		end := r.target.Catalogue.BeginRangeWrite() // a concurrent creation waits for the batch
		if !r.target.Store.HasHead(number) {
			err = ordinary()
			end(err)
			return 0, err
		}
		end(nil)
	}
	values := slices.DeleteFunc(batch, func(record replication.Record) bool { return record.Deleted })
	if len(values) > 0 {
		err = r.write(ctx, number, values)
	}
	return uint64(len(batch) - len(values)), err
}

func (r *databaseRestorer) write(ctx context.Context, number int, values []replication.Record) error {
	if r.unfinished[number] == nil { // it was created after the backup
		for _, scope := range []backup.Scope{r.scope, r.savedScope} {
			scope.Prefix = r.renumbering.Key(scope.Prefix)
			if _, err := admin.Selects(scope, number); err != nil {
				return err
			}
		}
		if err := r.beginDatabase(ctx, number, nil); err != nil {
			return err
		}
	}
	if !r.dryRun {
		if err := r.unfinished[number].Write(ctx, values); err != nil {
			return err
		}
	}
	for i := range values {
		if !replication.IsInternalKey(values[i].Key) {
			r.written++
		}
	}
	return nil
}

// finish opens the databases. The whole backup must have been verified and written, so a disconnect no longer
// stops the restore.
func (r *databaseRestorer) finish(ctx context.Context, from *backup.Reader) error {
	ctx = context.WithoutCancel(ctx)
	isSuspect := make(map[int]bool)
	for _, number := range from.SuspectDatabases() {
		if r.scope.Contains(head.Prefix(number)) {
			isSuspect[head.NumberOf(r.renumbering.Key(head.Prefix(number)))] = true
		}
	}
	for _, number := range slices.Sorted(maps.Keys(r.unfinished)) {
		restore := r.unfinished[number]
		r.renumbering.FinishHolds(restore.saved)
		if !r.dryRun {
			if err := restore.Finish(ctx, restore.saved, isSuspect[number]); err != nil {
				return err
			}
		}
		delete(r.unfinished, number)
		r.replaced = append(r.replaced, number)
		if isSuspect[number] {
			r.suspect = append(r.suspect, number)
		}
	}
	return nil
}

// describeUnfinished returns a sentence about the databases that a failed restore leaves closed, or "".
func (r *databaseRestorer) describeUnfinished() string {
	if r.dryRun || len(r.unfinished) == 0 {
		return ""
	}
	return fmt.Sprintf("The databases %v are unavailable until they are restored again or dropped.",
		slices.Sorted(maps.Keys(r.unfinished)))
}
