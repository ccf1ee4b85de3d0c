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
	"github.com/protocol7/snakes/replication/dbnumber"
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
	existing   []int        // the databases that the cluster had when the restore began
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
	if r.target.Catalogue != nil {
		var err error
		if r.existing, err = r.target.Catalogue.Numbers(ctx, replication.LevelQuorum); err != nil {
			return err
		}
	}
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

// HasDatabase reports whether a database is in the backup or in the cluster.
func (r *databaseRestorer) HasDatabase(number int) bool {
	return r.unfinished[number] != nil || slices.Contains(r.existing, number)
}

// plainWriter writes records that are in no database.
type plainWriter func([]replication.Record) error

// route writes the records of databases through their heads, and passes the others to ordinary. Plain keys under
// different numbers share one write. It returns the number of tombstones that it has skipped.
func (r *databaseRestorer) route(
	ctx context.Context, batch []replication.Record, ordinary plainWriter,
) (skipped uint64, err error) {
	isNumbered := func(record replication.Record) bool { return backup.OwnerOf(record.Key) != head.None }
	if r.target.Catalogue == nil || !slices.ContainsFunc(batch, isNumbered) {
		return 0, ordinary(batch)
	}
	for len(batch) > 0 && err == nil {
		end := r.target.Catalogue.BeginRangeWrite() // a concurrent creation waits for the plain records
		count := countLeading(batch, func(number int) bool {
			return number == head.None || !r.HasDatabase(number) && !r.target.Catalogue.MayExist(number)
		})
		if count > 0 {
			err = ordinary(batch[:count])
		}
		end(err)
		if count == 0 {
			first := backup.OwnerOf(batch[0].Key)
			count = countLeading(batch, func(number int) bool { return number == first })
			var tombstones uint64
			tombstones, err = r.routeNumber(ctx, first, batch[:count], ordinary)
			skipped += tombstones
		}
		batch = batch[count:]
	}
	return skipped, err
}

// countLeading returns how many records at the start of batch have a number that matches.
func countLeading(batch []replication.Record, matches func(number int) bool) int {
	for i, record := range batch {
		if !matches(backup.OwnerOf(record.Key)) {
			return i
		}
	}
	return len(batch)
}

// routeNumber is route for the records under one number.
func (r *databaseRestorer) routeNumber(
	ctx context.Context, number int, batch []replication.Record, ordinary plainWriter,
) (skipped uint64, err error) {
	if r.unfinished[number] == nil {
		// A listed database may be about to be created. Its head decides below.
		_, _ = r.target.Catalogue.Resolve(ctx, number, replication.LevelQuorum, false)
		end := r.target.Catalogue.BeginRangeWrite() // a concurrent creation waits for the batch
		if !r.target.Store.HasHead(number) {
			err = ordinary(batch)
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
			isSuspect[dbnumber.Of(r.renumbering.Key(head.Prefix(number)))] = true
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
