package restore

import (
	"context"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/database/admin"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

const sharedBackupAdvice = "If Redis clients need them, first restore with --db 0 --into 0 (db=0&into=0). " +
	"Then, or if they do not, restore with --http-only (http-only=1)."

// zeroRestorer keeps database 0 from looking empty after the restore of a backup in which it was shared with HTTP
// clients. The cluster inherits that state, unless it has a database 0 already.
type zeroRestorer struct {
	catalogue *admin.Catalogue // nil only in tests of ordinary backups
	// isHTTPOnly is set if the client has stated that no Redis client needs the keys without a number.
	isHTTPOnly bool

	isShared bool // those keys await a decision
	dryRun   bool
	httpOnly uint64 // counts them
}

// begin must be called before anything is written, unless the restore selects no key without a number.
func (z *zeroRestorer) begin(ctx context.Context, from *backup.Reader, scope backup.Scope, dryRun bool) error {
	if z.catalogue == nil || z.isHTTPOnly || !from.IsZeroShared() {
		return nil
	}
	exists, err := z.catalogue.HasZero(ctx)
	if exists && !scope.Unnumbered {
		return errkind.Errorf(errkind.ErrSharedKeys, "Database 0 exists in this cluster, but the backup may have its "+
			"keys among those without a number, which only HTTP clients would see. Nothing was written. "+
			sharedBackupAdvice)
	}
	z.isShared = !exists
	z.dryRun = dryRun
	return err
}

// skips reports whether a record is the mark of the backup's cluster, and does not apply to this one.
func (z *zeroRestorer) skips(r replication.Record) bool {
	return r.Key == admin.SharedMarkKey && !(z.isShared && admin.IsSharedMark(r))
}

// note must precede the restore of each record.
func (z *zeroRestorer) note(ctx context.Context, r replication.Record) error {
	if !z.isShared || r.Deleted || dbnumber.Of(r.Key) != head.None || replication.IsInternalKey(r.Key) {
		return nil
	}
	if z.httpOnly++; z.httpOnly > 1 || z.dryRun {
		return nil
	}
	return z.catalogue.MarkShared(ctx)
}

// finish returns an error if a client has created database 0 before the first of the keys was written.
func (z *zeroRestorer) finish(ctx context.Context) error {
	if z.httpOnly == 0 {
		return nil
	}
	exists, err := z.catalogue.HasZero(ctx)
	if exists {
		return errkind.Errorf(errkind.ErrSharedKeys, "Database 0 was created during the restore, so only HTTP clients "+
			"see the restored keys without a number. "+sharedBackupAdvice)
	}
	return err
}
