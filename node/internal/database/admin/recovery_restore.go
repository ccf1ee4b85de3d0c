package admin

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

// A step of a restore is retried every restorePause for restoreRetryTime, so that a briefly unresponsive
// member does not leave the database closed.
const (
	restoreRetryTime = 15 * time.Second
	restorePause     = 100 * time.Millisecond
)

// Restore replaces the content of a database. The database is closed to clients from BeginRestore
// until Finish, however the restore ends. A later restore takes over and makes this one fail. A Restore is not
// safe for concurrent use.
type Restore struct {
	// Deleted is the number of keys that the database had before.
	Deleted int64

	recovery *Recovery
	number   int
	progress head.RestoreProgress
}

func checkReplace(h *head.Head, number int, replace bool) error {
	switch {
	case h.State == head.Restoring: // it has only the remains of another restore
	case h.State == head.Unreadable && !replace:
		return errUnreadableHead(number)
	case h.State == head.Unreadable:
	case h.State != head.Ready:
		return errkind.Errorf(errkind.ErrDatabaseState,
			"Database %d is being created, converted or dropped. Repeat the restore when that has finished.", number)
	case (h.Keys > 0 || len(h.Holds) > 0) && !replace:
		return errkind.Errorf(errkind.ErrDatabaseState,
			"Database %d is not empty, and a restore would delete all its current keys (%d). "+
				"Confirm that with ?replace=1, which also deletes the keys of every other restored database. "+
				"To restore only one, select it with ?db=NUMBER.", number, h.Keys)
	}
	return nil
}

// BeginRestore empties a database and closes it to clients. Unless replace is set, it fails with
// errkind.ErrDatabaseState if the database has keys.
func (r *Recovery) BeginRestore(ctx context.Context, number int, replace bool) (*Restore, error) {
	if replace {
		if _, err := r.ensureHead(ctx, number); err != nil {
			return nil, err
		}
	}
	progress := head.RestoreProgress{ID: 1 + rand.Uint64N(math.MaxUint64)}
	restore := &Restore{recovery: r, number: number, progress: progress}
	return restore, restore.step(ctx, func(tx engine.AdminTx) error {
		if err := checkReplace(tx.Head(), number, replace); err != nil {
			return err
		}
		restore.Deleted = tx.Len()
		tx.Flush()
		tx.ChangeHead().State = head.Restoring
		tx.ChangeHead().Pins = nil
		return nil
	})
}

// Write adds about a MiB of values and pages. Each key may be written only once. An expired value is written
// too, so that its expiry removes its pages.
func (r *Restore) Write(ctx context.Context, records []record) error {
	return r.step(ctx, func(tx engine.AdminTx) error {
		for _, saved := range records {
			tx.Overwrite(saved.Key,
				engine.Value{Exists: true, ContentType: saved.ContentType, Bytes: saved.Value, Ends: saved.Ends})
		}
		return tx.CheckGrowth()
	})
}

// Finish opens the database with the settings in saved, or with its current ones if saved is nil. The held
// elements return to their keys, because the backup does not show whether they were delivered. Afterwards
// the database is suspect if and only if isSuspect is set.
func (r *Restore) Finish(ctx context.Context, saved *backup.AtomicDatabase, isSuspect bool) error {
	if isSuspect {
		if err := r.recovery.MarkSuspect(ctx, r.number); err != nil {
			return err
		}
	}
	if err := r.open(ctx, saved); err != nil || isSuspect {
		return err
	}
	_, err := r.recovery.clearSuspect(ctx, r.number)
	return err
}

func (r *Restore) open(ctx context.Context, saved *backup.AtomicDatabase) error {
	var settings head.Settings
	if saved != nil {
		settings = head.Settings{Redeliver: saved.Redeliver, NoRedelivery: saved.NoRedelivery && !saved.Redeliver}
	}
	if err := r.recovery.cfg.CheckFeature(membership.NoRedelivery); err != nil && settings.NoRedelivery {
		r.recovery.cfg.Logger.Warn("restored a database with the default redelivery", "db", r.number, "error", err)
		settings.NoRedelivery = false
	}
	return r.step(ctx, func(tx engine.AdminTx) error {
		h := tx.Head()
		h.State = head.Ready
		if saved == nil {
			return nil
		}
		h.Settings = settings
		for _, held := range saved.Holds {
			ends := r.recovery.cfg.Replica.Time.FromWall(held.Ends)
			h.Holds = append(h.Holds,
				head.Hold{ID: head.HoldID(held.ID), Key: held.Key, Due: 1, Ends: ends, Elements: held.Elements})
		}
		return nil
	})
}

// step commits run exactly once. The head counts the steps, so an unknown outcome can be retried.
func (r *Restore) step(ctx context.Context, run func(tx engine.AdminTx) error) error {
	previous := r.progress
	r.progress.Steps++
	once := func(tx engine.AdminTx) error {
		switch h := tx.Head(); {
		case h.Restore == r.progress:
			return nil
		case previous.Steps > 0 && (h.State != head.Restoring || h.Restore != previous):
			return errkind.Errorf(errkind.ErrDatabaseState,
				"Database %d was dropped, or another restore has taken it over.", r.number)
		}
		tx.ChangeHead().Restore = r.progress
		return run(tx)
	}
	ctx, err := replication.NextStep(ctx)
	if err != nil {
		return err
	}
	for began := time.Now(); ; {
		step, err := engine.AfterWait(ctx)
		if err != nil {
			return err
		}
		err = r.recovery.engine.Administer(step, r.number, once)
		_, isMissed := errors.AsType[*replication.QuorumError](err)
		isTransient := isMissed && !store.IsOutOfSpace(err) || errors.Is(err, errkind.ErrDatabaseBusy)
		if !isTransient || time.Since(began) > restoreRetryTime || sleep.For(ctx, restorePause) != nil {
			return err
		}
	}
}
