package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"

	"github.com/protocol7/snakes/node/backup"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// snapshotAttempts limits the attempts of a snapshot, including the first one without pins.
const snapshotAttempts = 6

var errNoSnapshot = errkind.Errorf(errkind.ErrDatabaseBusy,
	"This node could not catch up with a database in time for a consistent snapshot. "+
		"Retry the backup, or use another node.")

// Snapshot is a backup in which each database has the state of one committed head. It is not safe for
// concurrent use, and must be closed. It is taken in three steps:
//
//  1. Pin the head, so that no entry leaves it.
//  2. Start a replication.Backup, which has every write-back that a majority had before.
//  3. Read the head and unpin it.
//
// If the pin has survived, a key without an entry in that head was last written before step 1, so the backup
// has its value (A3). The same holds without a pin if the head has not changed. The first attempt relies on
// that, so that a backup of idle databases writes nothing.
type Snapshot struct {
	*replication.Backup
	// heads has the selected databases, and entries their live entries in key order.
	heads   map[int]*head.Head
	entries []record
	suspect map[int]bool
	isLocal bool
}

// Snapshot returns a snapshot of the keys in scope. It may call start several times. r may be nil.
func (r *Recovery) Snapshot(
	ctx context.Context, scope backup.Scope, start func() (*replication.Backup, error),
) (*Snapshot, error) {
	var failure error
	for attempt := range snapshotAttempts {
		numbers, err := r.selectedBy(scope)
		if err != nil {
			return nil, err
		}
		id := rand.Uint64()
		begin := func(ctx context.Context, n int) (*head.Head, error) { return r.store.ReadHeadOrDamage(ctx, n) }
		end := begin
		if attempt > 0 && len(numbers) > 0 {
			begin = r.withPin(r.engine.Pin, id)
			end = r.withPin(r.engine.Unpin, id)
		}
		before, beginErr := forEachHead(ctx, numbers, begin)
		records, err := start()
		after, endErr := forEachHead(ctx, numbers, end)
		if err != nil {
			return nil, err
		}
		now, err := r.selectedBy(scope)
		failure = cmp.Or(beginErr, endErr, err)
		isIntact := func(before, after *head.Head) bool {
			return before.ID() == after.ID() || slices.Contains(after.Pins, id) ||
				before.State == after.State && before.Created == after.Created && after.State != head.Ready
		}
		if failure == nil && slices.Equal(numbers, now) && maps.EqualFunc(before, after, isIntact) {
			return r.newSnapshot(records, scope, after)
		}
		records.Close()
	}
	return nil, cmp.Or(store.AsRead(failure), error(errNoSnapshot))
}

// headFunc returns the head of a database.
type headFunc = func(ctx context.Context, number int) (*head.Head, error)

// withPin returns a function that adds or removes the pin id. That returns a head in the state Unreadable instead of
// failing because of one.
func (r *Recovery) withPin(change func(context.Context, int, uint64) (*head.Head, error), id uint64) headFunc {
	return func(ctx context.Context, number int) (*head.Head, error) {
		h, err := change(ctx, number, id)
		if r.store.IsLostHead(err) {
			return store.UnreadableHead(), nil
		}
		return h, err
	}
}

// LocalSnapshot is like Snapshot for the records of this node alone. If the node has missed writes, the result
// can contain a part of a transaction. It closes records if it fails.
func (r *Recovery) LocalSnapshot(scope backup.Scope, records *replication.Backup) (*Snapshot, error) {
	numbers, err := r.selectedBy(scope)
	heads := make(map[int]*head.Head)
	for i := 0; err == nil && i < len(numbers); i++ {
		var stored record
		if stored, err = records.Get(head.Key(numbers[i])); err == nil {
			heads[numbers[i]], err = head.Decode(stored, nil)
		}
		if store.IsDamage(err) {
			heads[numbers[i]] = store.UnreadableHead()
			err = nil
		}
	}
	if err != nil {
		records.Close()
		return nil, err
	}
	s, err := r.newSnapshot(records, scope, heads)
	if err == nil {
		s.isLocal = true
	}
	return s, err
}

// selectedBy returns the databases in scope whose heads this node stores.
func (r *Recovery) selectedBy(scope backup.Scope) (numbers []int, _ error) {
	if r == nil {
		return nil, nil
	}
	for _, number := range r.store.Local() {
		switch isSelected, err := Selects(scope, number); {
		case err != nil:
			return nil, err
		case isSelected:
			numbers = append(numbers, number)
		}
	}
	return numbers, nil
}

// Selects reports whether scope contains a database. It fails if scope is only a part of it.
func Selects(scope backup.Scope, number int) (bool, error) {
	if dbnumber.Of(scope.Prefix) == number && scope.Prefix != head.Prefix(number) {
		return false, errkind.Errorf(errkind.ErrDatabaseState,
			"Database %d is backed up and restored as a whole, not by prefix.", number)
	}
	return scope.Contains(head.Prefix(number)), nil
}

// forEachHead calls read concurrently for all databases, as one step of a request.
func forEachHead(ctx context.Context, numbers []int, read headFunc) (map[int]*head.Head, error) {
	ctx, err := replication.NextStep(ctx)
	if err != nil {
		return nil, err
	}
	heads := make(map[int]*head.Head)
	var mu sync.Mutex // guards heads and err
	var calls sync.WaitGroup
	for _, number := range numbers {
		calls.Go(func() {
			h, failure := read(ctx, number)
			mu.Lock()
			defer mu.Unlock()
			heads[number] = h
			err = cmp.Or(err, failure)
		})
	}
	calls.Wait()
	return heads, err
}

// newSnapshot closes records if it fails.
func (r *Recovery) newSnapshot(
	records *replication.Backup, scope backup.Scope, heads map[int]*head.Head,
) (*Snapshot, error) {
	if h := heads[0]; h != nil && h.State == head.Converting && h.Copies {
		records.Close()
		return nil, errCopying
	}
	// In the other states, a database has at most plain keys.
	maps.DeleteFunc(heads, func(_ int, h *head.Head) bool { return !hasContent(h) && h.State != head.Restoring })
	s := &Snapshot{Backup: records, heads: heads, suspect: make(map[int]bool)}
	for number, h := range heads {
		s.suspect[number] = h.State == head.Unreadable || r.IsSuspect(number)
		for key, e := range h.Entries {
			if stored := e.Record(key); h.State == head.Ready && h.IsVisible(stored.Meta()) {
				stored.Version.Dot = engine.PlaceholderDot() // a restore does not use the version
				if local, _ := r.cfg.Replica.Store.Lookup(key); local.Version.IsSameWrite(stored.Version) {
					stored.Version = local.Version
				}
				s.entries = append(s.entries, stored)
			}
		}
	}
	slices.SortFunc(s.entries, func(a, b record) int { return strings.Compare(a.Key, b.Key) })
	switch {
	case scope.IsAll():
	case len(heads) > 0:
		records.Restrict("", scope.Contains) // pages do not have the prefix
	default:
		records.Restrict(scope.Prefix, scope.Contains)
	}
	records.Filter(s.includes)
	return s, nil
}

// hasContent reports whether a snapshot has the records of the database. Without a head, they are all that is
// left of it.
func hasContent(h *head.Head) bool {
	return h.State == head.Ready || h.State == head.Converting || h.State == head.Unreadable
}

// includes reports whether a stored record belongs to the snapshot.
func (s *Snapshot) includes(e replication.Entry) bool {
	if h := s.heads[backup.OwnerOf(e.Key)]; h != nil {
		if h.State == head.Converting {
			return !e.Deleted
		}
		return hasContent(h) && h.IsVisible(e.Meta) && h.Entries[e.Key] == nil
	}
	return !e.Version.IsWriteBack() && !replication.IsHeadKey(e.Key) && !strings.HasPrefix(e.Key, suspectPrefix)
}

// Databases describes the databases in ascending order. toWall converts expiry times.
func (s *Snapshot) Databases(toWall func(ends int64) int64) (all []backup.AtomicDatabase) {
	for _, number := range slices.Sorted(maps.Keys(s.heads)) {
		h := s.heads[number]
		database := backup.AtomicDatabase{
			Number: number, Redeliver: h.Redeliver, NoRedelivery: h.NoRedelivery, Omitted: !hasContent(h),
		}
		database.Suspect = s.suspect[number] && hasContent(h)
		for _, held := range h.Holds {
			database.Holds = append(database.Holds,
				backup.Hold{ID: uint64(held.ID), Key: held.Key, Ends: toWall(held.Ends), Elements: held.Elements})
		}
		all = append(all, database)
	}
	return all
}

// CountKeys is like replication.Backup.CountKeys.
func (s *Snapshot) CountKeys() (uint64, error) {
	count, err := s.Backup.CountKeys()
	for i := range s.entries {
		if !replication.IsInternalKey(s.entries[i].Key) {
			count++
		}
	}
	return count, err
}

// Records is like replication.Backup.Records. It yields no tombstones of databases, and heads only as
// unreadable records.
func (s *Snapshot) Records(ctx context.Context) iter.Seq2[record, error] {
	return func(yield func(record, error) bool) {
		for _, number := range slices.Sorted(maps.Keys(s.heads)) {
			if s.heads[number].State == head.Unreadable && !yield(record{Key: head.Key(number)}, head.ErrInvalid) {
				return
			}
		}
		entries := s.entries
		for stored, err := range s.Backup.Records(ctx) {
			if s.isReplacement(stored) {
				err = fmt.Errorf("%w: key %s was unreadable and has changed since the backup started",
					replication.ErrDamaged, stored.Key)
				stored = record{Key: stored.Key}
			}
			for ; len(entries) > 0 && entries[0].Key < stored.Key; entries = entries[1:] {
				if r, err := s.readEntry(ctx, entries[0]); !yield(r, err) || r.Key == "" {
					return
				}
			}
			if !yield(stored, err) || stored.Key == "" {
				return
			}
		}
		for _, r := range entries {
			if r, err := s.readEntry(ctx, r); !yield(r, err) || r.Key == "" {
				return
			}
		}
	}
}

// isReplacement reports whether a record is newer than the snapshot, because another member's current record
// has replaced a corrupt one. After a loss of heads, any record can be newer than its head.
func (s *Snapshot) isReplacement(stored record) bool {
	number := backup.OwnerOf(stored.Key)
	h := s.heads[number]
	return h != nil && stored.Version.Wall > h.Stamp && !s.isLocal && !s.suspect[number]
}

// readEntry returns the record for an entry of the snapshot, with its value. After an error it has only its key.
func (s *Snapshot) readEntry(ctx context.Context, r record) (record, error) {
	e := s.heads[backup.OwnerOf(r.Key)].Entries[r.Key]
	if !e.LacksValue() {
		return r, nil
	}
	source, err := s.Fetch(ctx, r.Key)
	switch {
	case err == nil && e.IsValueIn(source):
		r.Value = source.Value
		return r, nil
	case err == nil, errors.Is(err, replication.ErrNotFound), errors.Is(err, replication.ErrDamaged):
		return record{Key: r.Key}, fmt.Errorf("%w: the value of key %s is missing or unreadable",
			replication.ErrDamaged, r.Key)
	}
	return record{}, err
}
