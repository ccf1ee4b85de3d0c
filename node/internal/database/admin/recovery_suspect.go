package admin

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// A database is suspect if a recovery may have lost some of its records, so that it can contain parts of
// transactions. The mark is a plain record outside the head. It therefore survives the loss of the head.
const (
	suspectPrefix = replication.InternalPrefix + "suspect/"
	// recoveryState names the entry in Config.State that exists from BeginRecovery until the marks are stored.
	recoveryState = "recovery"
)

func suspectKey(number int) string { return suspectPrefix + strconv.Itoa(number) }

// BeginRecovery makes all databases suspect. It must be called before this node continues without data
// that it may need. It needs no majority, and also covers the databases that this node has yet to receive. After
// an error, a restart may forget the recovery.
func (r *Recovery) BeginRecovery() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isPending.Store(true)
	return r.cfg.State.SaveState(recoveryState, []byte("pending\n"))
}

// finishRecovery stores the marks of a pending recovery, and returns their databases. It does nothing until
// this node is synced.
func (r *Recovery) finishRecovery(ctx context.Context) (marked []int, _ error) {
	if !r.isPending.Load() || !r.cfg.Replica.Members.View().Synced {
		return nil, nil
	}
	numbers := r.store.Local()
	for _, number := range numbers {
		if err := r.MarkSuspect(ctx, number); err != nil {
			return nil, err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.cfg.State.RemoveState(recoveryState); err != nil {
		return nil, err
	}
	r.isPending.Store(false)
	return numbers, nil
}

// runRecoveries finishes each recovery and checks its databases, until ctx is done.
func (r *Recovery) runRecoveries(ctx context.Context) {
	for sleep.For(ctx, engine.TakeoverTime/2) == nil {
		marked, _ := r.finishRecovery(ctx) // the databases count as suspect until a retry succeeds
		for _, number := range marked {
			report, err := r.Check(ctx, number, false)
			if err != nil {
				r.cfg.Logger.Warn("cannot check a database after a recovery", "db", number, "error", err)
				continue
			}
			r.cfg.Logger.Warn("a database is suspect after a recovery; see snakes status", "db", number,
				"keys", report.Keys, "counted_keys", report.CountedKeys, "corrupt_keys", report.CorruptKeys)
		}
	}
}

// LacksRecord returns the number of a database if a record from this node's archived data shows that
// the database has lost committed writes. Otherwise it returns None. This node must be synced.
func (r *Recovery) LacksRecord(archived record) int {
	if archived.Deleted {
		return head.None
	}
	if replication.IsHeadKey(archived.Key) { // a head that only this node had may never have been committed
		if number := head.NumberOfHead(archived.Key); !r.store.HasHead(number) {
			return number
		}
		return head.None
	}
	stored, _ := r.cfg.Replica.Store.Lookup(archived.Key) // zero without a readable record
	if archived.Version.IsWriteBack() && stored.Version.Timestamp.Compare(archived.Version.Timestamp) < 0 {
		return backup.OwnerOf(archived.Key)
	}
	return head.None
}

// MarkSuspect marks one database as suspect, even if it has no head.
func (r *Recovery) MarkSuspect(ctx context.Context, number int) error {
	return r.writeMark(ctx, replication.Write{Key: suspectKey(number), ContentType: head.BinaryType})
}

func (r *Recovery) writeMark(ctx context.Context, w replication.Write) error {
	ctx, err := replication.NextStep(ctx)
	if err == nil {
		_, err = r.cfg.Coordinator.Write(ctx, w)
	}
	return err
}

// clearSuspect removes the mark of a database, and reports whether there was one.
func (r *Recovery) clearSuspect(ctx context.Context, number int) (wasSuspect bool, _ error) {
	if _, err := r.finishRecovery(ctx); err != nil {
		return false, err
	}
	_, _, err := r.cfg.Coordinator.Get(ctx, suspectKey(number), replication.LevelQuorum)
	switch {
	case errors.Is(err, replication.ErrNotFound):
		return false, nil
	case err != nil && !store.IsDamage(err):
		return false, err
	}
	return true, r.writeMark(ctx, replication.Write{Key: suspectKey(number), Delete: true})
}

// Accept removes the mark of a suspect database, and reports whether there was one. The error wraps
// errkind.ErrNoResource if the database neither exists nor is suspect.
func (r *Recovery) Accept(ctx context.Context, number int) (wasSuspect bool, _ error) {
	h, err := r.store.ReadHeadOrDamage(ctx, number)
	switch {
	case err != nil:
		return false, err
	case h.State == head.Unreadable:
		return false, errUnreadableHead(number)
	}
	highest := r.store.HighestLocalWall(number)
	if h.State == head.Ready && highest > h.Stamp { // later heads were lost
		err := r.engine.Administer(ctx, number, func(tx engine.AdminTx) error {
			if tx.Head().State == head.Ready {
				tx.ChangeHead()
			}
			tx.Head().Stamp = max(tx.Head().Stamp, highest)
			return nil
		})
		if err != nil {
			return false, err
		}
	}
	wasSuspect, err = r.clearSuspect(ctx, number)
	if err == nil && !wasSuspect && h.State == head.Absent {
		return false, errNoDatabase(number)
	}
	return wasSuspect, err
}

// IsSuspect reports whether a database is suspect, according to this node. It does not block.
func (r *Recovery) IsSuspect(number int) bool {
	return r.store.IsStored(suspectKey(number)) || r.isPending.Load() && r.store.HasHead(number)
}

// Suspects returns the databases for which IsSuspect is true, in ascending order.
func (r *Recovery) Suspects() (numbers []int) {
	for key, meta := range r.store.LocalRecords(suspectPrefix) {
		if number := dbnumber.Of(strings.TrimPrefix(key, suspectPrefix) + "/"); number != head.None && !meta.Deleted {
			numbers = append(numbers, number)
		}
	}
	if r.isPending.Load() {
		numbers = append(numbers, r.store.Local()...)
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// HasSuspects reports whether any database is suspect. It asks a majority, so this node need not be synced.
func (r *Recovery) HasSuspects(ctx context.Context) (bool, error) {
	marks, err := r.cfg.Coordinator.ListStored(ctx, replication.Span{Prefix: suspectPrefix, Limit: 1},
		replication.LevelQuorum)
	return len(marks.Keys) > 0 || r.isPending.Load(), err
}

// noteCandidates prepares recentSuspects. local is the result of Store.Local.
func (r *Recovery) noteCandidates(local []int) {
	r.candidates.Store(new(slices.Concat(local, r.Suspects())))
}

// recentSuspects is like Suspects, but does not wait while a starting node sorts its keys. It can miss a mark
// without a head for one tick.
func (r *Recovery) recentSuspects() (numbers []int) {
	if candidates := r.candidates.Load(); candidates != nil {
		numbers = slices.Sorted(slices.Values(*candidates))
	}
	return slices.DeleteFunc(slices.Compact(numbers), func(number int) bool { return !r.IsSuspect(number) })
}
