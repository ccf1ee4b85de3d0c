package replica

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// maxRetries limits how often a record is applied again. Each retry means that a concurrent
	// write has caused a new conflict.
	maxRetries = 100
	// maxConflictBytes is the total size of conflicting values at which a batch is stored, to limit
	// memory use.
	maxConflictBytes = 4 << 20
)

// applyFunc applies records to the store, like Store.Apply.
type applyFunc func([]kv.Record) []kv.Outcome

// conflictBatch holds records that the store rejected with a *ConflictError.
type conflictBatch struct {
	indexes  []int              // of the rejected records
	versions []version.Version  // of the records that lose the conflicts
	values   []kv.ConflictValue // the losing records that must be kept
	bytes    int
}

// applyKeeping applies records, and keeps each conflicting value before it is overwritten. The
// store first rejects the record with a *ConflictError, and accepts it on a retry once the
// conflicting value is stored. For pulled records, source is the seen set of the source node.
// Otherwise it is nil.
func (r *Replica) applyKeeping(records []kv.Record, source *seen.Set, apply applyFunc) []kv.Outcome {
	if strays := r.findStrays(records); strays != nil {
		return r.applyExcept(records, strays, source, apply)
	}
	r.snapshots.beforeApply(records)
	var outcomes []kv.Outcome
	if r.transitions != nil && r.transitions.observer.IsActive() {
		outcomes = r.applyObserved(records, source, apply)
	} else {
		outcomes = apply(records)
		r.resolveConflicts(records, outcomes, source, apply)
	}
	if r.strays != nil && source == nil {
		r.keepOvertaken(records, outcomes)
	}
	return outcomes
}

// resolveConflicts stores the conflicting values of the rejected records and retries those records,
// until the store reports no more conflicts. It is separate from applyKeeping so that its variables
// are not on the stack during an ordinary write, which would force the goroutine's stack to grow.
func (r *Replica) resolveConflicts(records []kv.Record, outcomes []kv.Outcome, source *seen.Set, apply applyFunc) {
	for range maxRetries {
		var b conflictBatch
		isDone := true
		for i := range outcomes {
			refused, ok := errors.AsType[*kv.ConflictError](outcomes[i].Err)
			if !ok {
				continue
			}
			isDone = false
			value, err := r.loadConflict(records[i], refused.Loser, source)
			if err != nil {
				outcomes[i] = kv.Outcome{Err: err}
				continue
			}
			b.indexes = append(b.indexes, i)
			b.versions = append(b.versions, refused.Loser)
			if value != nil {
				b.values = append(b.values, *value)
				b.bytes += len(value.Value)
			}
			if b.bytes >= maxConflictBytes {
				r.applyAgain(b, records, outcomes, apply)
				b = conflictBatch{}
			}
		}
		if isDone {
			return
		}
		r.applyAgain(b, records, outcomes, apply)
	}
}

// applyAgain stores the conflicting values of a batch and retries its records. If the values cannot
// be stored, the records fail. On a full disk, tombstones are still applied, because they free
// space.
func (r *Replica) applyAgain(b conflictBatch, records []kv.Record, outcomes []kv.Outcome, apply applyFunc) {
	err := r.keepConflicts(b.values)
	var indexes []int
	var again []kv.Record
	for _, i := range b.indexes {
		switch {
		case err == nil:
		case records[i].Deleted && errors.Is(err, kv.ErrDiskFull):
			r.Conflicts.Dropped.Add(1)
		default:
			outcomes[i] = kv.Outcome{Err: err}
			continue
		}
		indexes = append(indexes, i)
		again = append(again, records[i])
	}
	if len(again) == 0 {
		return
	}
	for _, v := range b.versions {
		r.Conflicts.kept.Store(v, true)
		defer r.Conflicts.kept.Delete(v)
	}
	for i, outcome := range apply(again) {
		outcomes[indexes[i]] = outcome
	}
}

// loadConflict returns the value or delete with version lost, or nil if it need not be kept. That
// is either record itself, if it arrived after a newer one, or the stored record that it would
// overwrite.
func (r *Replica) loadConflict(record kv.Record, lost version.Version, source *seen.Set) (*kv.ConflictValue, error) {
	current, err := r.Store.Get(record.Key)
	isCorrupt := errors.Is(err, kv.ErrDamaged) && !errors.Is(err, kv.ErrTemporarilyUnreadable)
	isGone := isCorrupt || errors.Is(err, kv.ErrNotFound)
	if err != nil && !isGone {
		return nil, fmt.Errorf("check for a conflict: %w", err)
	}
	older := record
	newer := current
	isStored := lost != record.Version
	if isStored {
		older = current
		newer = record
		if isGone || current.Version != lost || source != nil && source.Has(lost.Dot) {
			return nil, nil // nothing is left to keep, or the source has checked it for conflicts
		}
	}
	if !isGone && IsSameValue(newer, older) || r.IsExpired(older.Ends) || kv.IsInternalKey(older.Key) {
		return nil, nil
	}
	// Once a member has collected a tombstone, its writes no longer name that tombstone as their
	// predecessor. That is not a conflict: all members had seen the delete by then, and have
	// already kept it if they had a newer value.
	if older.Deleted && (!canConflict(older.Version, newer.Version) || isStored && r.isOnAll(lost.Dot)) {
		return nil, nil
	}
	return &kv.ConflictValue{Record: older, Node: r.WriterName(lost.Origin)}, nil
}

// canConflict reports whether a delete that loses to newer may be kept. The tombstone of an expired
// value is not kept, because no client requested it. Neither is a delete if neither record is an
// early write. One of them then comes from Merge, whose deletes may be old.
func canConflict(deleted, newer version.Version) bool {
	return !IsExpiry(deleted) && (deleted.Early() || newer.Early())
}

// IsSameValue reports whether two records of a key have the same value, or are both tombstones.
func IsSameValue(a, b kv.Record) bool {
	return a.Deleted == b.Deleted && a.ContentType == b.ContentType && bytes.Equal(a.Value, b.Value)
}

// keepConflicts durably stores conflicting values under their internal keys.
func (r *Replica) keepConflicts(values []kv.ConflictValue) error {
	records := make([]kv.Record, len(values))
	for i, value := range values {
		records[i] = value.AsRecord()
	}
	return r.StoreConflictRecords(records)
}

// StoreConflictRecords stores records that contain conflicting values, except those whose key already has a
// record or tombstone. They expire after Config.ConflictAge, or at the value's own expiry time if that
// is earlier.
func (r *Replica) StoreConflictRecords(records []kv.Record) error {
	fresh := slices.DeleteFunc(records, func(record kv.Record) bool {
		_, err := r.Store.Lookup(record.Key)
		return err == nil // another node was first, or a client has resolved the conflict since
	})
	if len(fresh) == 0 {
		return nil
	}
	now, known := r.ClusterTime()
	for i := range fresh {
		fresh[i].Version = version.Version{Timestamp: r.Clock.Next(), Dot: r.NextDot()}
		if !known { // after a reboot, the wall clock may be weeks behind
			now = time.Unix(0, fresh[i].Version.Wall)
		}
		fresh[i].Ends = now.Add(r.Conflicts.age).UnixMilli()
		if value, err := kv.DecodeConflictValue(fresh[i]); err == nil && value.Ends != 0 {
			fresh[i].Ends = min(fresh[i].Ends, value.Ends)
		}
	}
	for _, outcome := range r.Store.Apply(fresh) {
		if outcome.Err != nil {
			return fmt.Errorf("keep a conflicting value: %w", outcome.Err)
		}
	}
	r.Changed.Broadcast()
	return nil
}

// Merge is like Write, but for records that no node of this cluster has seen, such as those of
// another cluster. If a key already has a value, the older of the two is kept as a conflicting
// value. Calls of Merge must not overlap.
//
// No coordinator counts acknowledgements for these writes. A record that a promise rejects is
// therefore only an error if the key has no newer record.
func (r *Replica) Merge(records []kv.Record) []kv.Outcome {
	merged := make(map[version.Version]bool, len(records))
	for i := range records {
		merged[records[i].Version] = true
	}
	r.Conflicts.merged.Store(&merged)
	defer r.Conflicts.merged.Store(nil)
	outcomes := r.Write(records)
	for i := range outcomes {
		o := &outcomes[i]
		isSuperseded := errors.Is(o.Err, kv.ErrFenced) && o.Current.Version.Compare(records[i].Version) > 0
		if isSuperseded || errors.Is(o.Err, kv.ErrRecoveringPromises) { // in which case the record is stored
			o.Err = nil
		}
	}
	return outcomes
}

// KeepAsConflicts durably stores the values of records as conflicting values, without changing their keys. It
// skips tombstones, expired values, and values that equal the current value of their key. Records
// that already contain conflicting values are kept as such.
func (r *Replica) KeepAsConflicts(records []kv.Record) error {
	var values []kv.ConflictValue
	for _, record := range records {
		if kv.IsInternalKey(record.Key) {
			if value, err := kv.DecodeConflictValue(record); err == nil && !r.IsExpired(record.Ends) {
				values = append(values, value)
			}
			continue
		}
		current, err := r.Store.Get(record.Key)
		if !record.Deleted && !r.IsExpired(record.Ends) && (err != nil || !IsSameValue(record, current)) {
			values = append(values, kv.ConflictValue{Record: record, Node: r.WriterName(record.Version.Origin)})
		}
	}
	return r.keepConflicts(values)
}

// ConflictStats summarizes the conflicting values on this node.
type ConflictStats struct {
	// Keys is the number of keys with conflicting values, Values the number of these values, and
	// Bytes their total size.
	Keys, Values int
	Bytes        int64
	// Dropped is the number of conflicting values that this process has dropped for lack of space.
	Dropped uint64
}

// ConflictStats returns statistics that may be a few seconds old.
func (r *Replica) ConflictStats() ConflictStats {
	var s ConflictStats
	if last := r.Conflicts.stats.Load(); last != nil {
		s = *last
	}
	s.Dropped = r.Conflicts.Dropped.Load()
	return s
}

// UpdateStats recomputes the statistics from the entries of all conflicting values.
func (d *conflictDetector) UpdateStats(conflicts []kv.Entry) {
	s := &ConflictStats{Values: len(conflicts)}
	keys := make(map[string]bool)
	for _, e := range conflicts {
		s.Bytes += e.Size
		keys[ConflictGroup(e.Key)] = true
	}
	s.Keys = len(keys)
	d.stats.Store(s)
}

// ConflictEntries returns the entries of all records that store conflicting values, oldest first.
func (r *Replica) ConflictEntries() (conflicts []kv.Entry, err error) {
	span := kv.Span{Prefix: kv.ConflictPrefix, Limit: kv.MaxSpan}
	for more := true; more; {
		page, err := r.Store.Range(span)
		if err != nil {
			return nil, err
		}
		for _, e := range page.Entries {
			span.After = e.Key
			if !e.Deleted {
				conflicts = append(conflicts, e)
			}
		}
		more = page.More
	}
	slices.SortFunc(conflicts, func(a, b kv.Entry) int { return a.Version.Compare(b.Version) })
	return conflicts, nil
}

// ConflictGroup returns the internal key of a conflicting value without its version. Two
// conflicting values have the same group exactly if they belong to the same key.
func ConflictGroup(name string) string { return name[:strings.LastIndexByte(name, '/')] }
