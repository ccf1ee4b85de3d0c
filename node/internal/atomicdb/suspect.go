package atomicdb

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/internal/sleep"
	"github.com/protocol7/snakes/replication"
)

// A database is suspect if a recovery may have lost some of its records, so that it can contain parts of
// transactions. The mark is an ordinary record outside the head. It therefore survives the loss of the head, and
// the commits of release 1.4.0, which drops unknown fields.
const (
	suspectPrefix = replication.InternalPrefix + "suspect/"
	// recoveryState names the entry in Config.State that exists from BeginRecovery until the marks are stored.
	recoveryState = "recovery"
)

func suspectKey(number int) string { return suspectPrefix + strconv.Itoa(number) }

// recovery tracks a forced recovery of this node, which is pending until its marks are stored.
type recovery struct {
	mu        sync.Mutex // held while isPending changes together with the saved state
	isPending atomic.Bool
	// candidates has the databases that were suspect or atomic at the last tick.
	candidates atomic.Pointer[[]int]
}

// load resumes the recovery of an earlier process. An unreadable entry counts as one.
func (r *recovery) load(state replication.State) {
	_, err := state.LoadState(recoveryState)
	r.isPending.Store(!errors.Is(err, fs.ErrNotExist))
}

// BeginRecovery makes all atomic databases suspect. It must be called before this node continues without data
// that it may need. It needs no majority, and also covers the databases that this node has yet to receive. After
// an error, a restart may forget the recovery.
func (d *Databases) BeginRecovery() error {
	d.recovery.mu.Lock()
	defer d.recovery.mu.Unlock()
	d.recovery.isPending.Store(true)
	return d.cfg.State.SaveState(recoveryState, []byte("pending\n"))
}

// finishRecovery stores the marks of a pending recovery, and returns their databases. It does nothing until
// this node is synced.
func (d *Databases) finishRecovery(ctx context.Context) (marked []int, _ error) {
	if !d.recovery.isPending.Load() || !d.cfg.Replica.Members.View().Synced {
		return nil, nil
	}
	numbers := d.Local()
	for _, number := range numbers {
		if err := d.MarkSuspect(ctx, number); err != nil {
			return nil, err
		}
	}
	d.recovery.mu.Lock()
	defer d.recovery.mu.Unlock()
	if err := d.cfg.State.RemoveState(recoveryState); err != nil {
		return nil, err
	}
	d.recovery.isPending.Store(false)
	return numbers, nil
}

// runRecoveries finishes each recovery and checks its databases, until ctx is done.
func (d *Databases) runRecoveries(ctx context.Context) {
	for sleep.For(ctx, takeoverTime/2) == nil {
		marked, _ := d.finishRecovery(ctx) // the databases count as suspect until a retry succeeds
		for _, number := range marked {
			report, err := d.Check(ctx, number, false)
			if err != nil {
				d.cfg.Logger.Warn("cannot check an atomic database after a recovery", "db", number, "error", err)
				continue
			}
			d.cfg.Logger.Warn("an atomic database is suspect after a recovery; see snakes status", "db", number,
				"keys", report.Keys, "counted_keys", report.CountedKeys, "corrupt_keys", report.CorruptKeys)
		}
	}
}

// LacksRecord returns the number of an atomic database if a record from this node's archived data shows that
// the database has lost committed writes. Otherwise it returns None. This node must be synced.
func (d *Databases) LacksRecord(archived record) int {
	if archived.Deleted {
		return None
	}
	if replication.IsHeadKey(archived.Key) { // a head that only this node had may never have been committed
		if number := numberOfHead(archived.Key); !d.HasHead(number) {
			return number
		}
		return None
	}
	stored, _ := d.cfg.Replica.Store.Lookup(archived.Key) // zero without a readable record
	if archived.Version.IsWriteBack() && stored.Version.Timestamp.Compare(archived.Version.Timestamp) < 0 {
		return backup.OwnerOf(archived.Key)
	}
	return None
}

// MarkSuspect marks one database as suspect, even if it has no head.
func (d *Databases) MarkSuspect(ctx context.Context, number int) error {
	return d.writeMark(ctx, replication.Write{Key: suspectKey(number), ContentType: binaryType})
}

func (d *Databases) writeMark(ctx context.Context, w replication.Write) error {
	ctx, err := replication.NextStep(ctx)
	if err == nil {
		_, err = d.cfg.Coordinator.Write(ctx, w)
	}
	return err
}

// clearSuspect removes the mark of a database, and reports whether there was one.
func (d *Databases) clearSuspect(ctx context.Context, number int) (wasSuspect bool, _ error) {
	if _, err := d.finishRecovery(ctx); err != nil {
		return false, err
	}
	_, _, err := d.cfg.Coordinator.Get(ctx, suspectKey(number), replication.LevelQuorum)
	switch {
	case errors.Is(err, replication.ErrNotFound):
		return false, nil
	case err != nil && !isDamage(err):
		return false, err
	}
	return true, d.writeMark(ctx, replication.Write{Key: suspectKey(number), Delete: true})
}

// Accept removes the mark of a suspect database, and reports whether there was one. The error wraps
// errkind.ErrNoResource if the database is neither atomic nor suspect.
func (d *Databases) Accept(ctx context.Context, number int) (wasSuspect bool, _ error) {
	h, err := d.readHeadOrDamage(ctx, number)
	switch {
	case err != nil:
		return false, err
	case h.State == Unreadable:
		return false, errUnreadableHead(number)
	}
	if highest := d.highestLocalWall(number); h.State == Ready && highest > h.stamp { // later heads were lost
		err := d.administer(ctx, number, func(tx *Tx) error {
			tx.changesHead = tx.round.pass.next.State == Ready
			tx.round.pass.next.stamp = max(tx.round.pass.next.stamp, highest)
			return nil
		})
		if err != nil {
			return false, err
		}
	}
	wasSuspect, err = d.clearSuspect(ctx, number)
	if err == nil && !wasSuspect && h.State == Ordinary {
		return false, errNotAtomic(number)
	}
	return wasSuspect, err
}

func errNotAtomic(number int) error {
	return errkind.Errorf(errkind.ErrNoResource, "Database %d is not an atomic database.", number)
}

// IsSuspect reports whether a database is suspect, according to this node. It does not block.
func (d *Databases) IsSuspect(number int) bool {
	return d.isStored(suspectKey(number)) || d.recovery.isPending.Load() && d.HasHead(number)
}

// Suspects returns the databases for which IsSuspect is true, in ascending order.
func (d *Databases) Suspects() (numbers []int) {
	for key, meta := range d.localRecords(suspectPrefix) {
		if number := NumberOf(strings.TrimPrefix(key, suspectPrefix) + "/"); number != None && !meta.Deleted {
			numbers = append(numbers, number)
		}
	}
	if d.recovery.isPending.Load() {
		numbers = append(numbers, d.Local()...)
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// recentSuspects is like Suspects, but does not wait while a starting node sorts its keys. It can miss a mark
// without a head for one tick.
func (d *Databases) recentSuspects() (numbers []int) {
	if candidates := d.recovery.candidates.Load(); candidates != nil {
		numbers = slices.Sorted(slices.Values(*candidates))
	}
	return slices.DeleteFunc(slices.Compact(numbers), func(number int) bool { return !d.IsSuspect(number) })
}
