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
	// maxRetries is how often a record is applied again: each time another one has come in between.
	maxRetries = 100
	// maxConflictBytes is how many bytes of conflicting values are in memory at a time, unless one is
	// larger.
	maxConflictBytes = 4 << 20
)

// conflictBatch is some records that the store refused, with the values that they would overwrite.
type conflictBatch struct {
	indexes  []int // of the records
	versions []version.Version
	values   []kv.Loser // those to be kept
	bytes    int
}

// applyKeeping calls apply, which is a method of the store, but keeps each conflicting value before
// it is overwritten: the store refuses the newer record with a *ConflictError, and takes it when it is
// applied again. source is what the node had seen that the records were pulled from, nil if they
// were not pulled.
func (r *Replica) applyKeeping(records []kv.Record, source *seen.Set, apply func([]kv.Record) []kv.Outcome) []kv.Outcome {
	outcomes := apply(records)
	r.resolveConflicts(records, outcomes, source, apply)
	return outcomes
}

// resolveConflicts keeps the values for which the store refused records, and applies these again,
// until it refuses none. Within applyKeeping, its variables would be on the stack while the store
// applies records, and the stack of a write's goroutine would have to grow.
func (r *Replica) resolveConflicts(records []kv.Record, outcomes []kv.Outcome, source *seen.Set, apply func([]kv.Record) []kv.Outcome) {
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

// applyAgain keeps the conflicting values of a batch and applies its records again. If there is no
// room for the values the records fail, except for tombstones, which free space.
func (r *Replica) applyAgain(b conflictBatch, records []kv.Record, outcomes []kv.Outcome, apply func([]kv.Record) []kv.Outcome) {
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

// loadConflict returns the value or delete at version lost if it has to be kept, else nil. That is
// either record itself, which arrives after a newer one, or the record that it would overwrite
// here.
func (r *Replica) loadConflict(record kv.Record, lost version.Version, source *seen.Set) (*kv.Loser, error) {
	current, err := r.Store.Get(record.Key)
	isGone := errors.Is(err, kv.ErrDamaged) && !errors.Is(err, kv.ErrUnread) || errors.Is(err, kv.ErrNotFound)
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
	if !isGone && IsSameValue(newer, older) || r.IsExpired(older.Ends) || kv.OwnKey(older.Key) {
		return nil, nil
	}
	// Members that have collected a tombstone write values that do not follow it. Before that, all of
	// them have seen it, and have kept the delete if they had a newer value.
	if older.Deleted && (!canConflict(older.Version, newer.Version) || isStored && r.isOnAll(lost.Dot)) {
		return nil, nil
	}
	return &kv.Loser{Record: older, Node: r.WriterName(lost.Origin)}, nil
}

// canConflict reports whether a delete may be kept that is lost to newer. An expiry is not, because
// no client asked for it. Nor is a delete if neither record is early: then one is from Merge, whose
// deletes may be old.
func canConflict(deleted, newer version.Version) bool {
	return !IsExpiry(deleted) && (deleted.Early() || newer.Early())
}

// IsSameValue reports whether two records of a key have the same value, or none.
func IsSameValue(a, b kv.Record) bool {
	return a.Deleted == b.Deleted && a.ContentType == b.ContentType && bytes.Equal(a.Value, b.Value)
}

// keepConflicts stores conflicting values beside their keys, durably when it returns nil.
func (r *Replica) keepConflicts(values []kv.Loser) error {
	records := make([]kv.Record, len(values))
	for i, value := range values {
		records[i] = value.AsRecord()
	}
	return r.KeepRecords(records)
}

// KeepRecords stores records that contain conflicting values, unless they are or were here. They
// expire after Config.LoserAge, or when the value itself would have expired if that is earlier.
func (r *Replica) KeepRecords(records []kv.Record) error {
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
		if !known { // the wall clock of a machine that has just started may be weeks behind
			now = time.Unix(0, fresh[i].Version.Wall)
		}
		fresh[i].Ends = now.Add(r.Conflicts.age).UnixMilli()
		if value, err := kv.DecodeLoser(fresh[i]); err == nil && value.Ends != 0 {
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

// Merge is Write for records that no node of this cluster has seen, such as those of another
// cluster. If a key has a value already, the older one of the two is kept as a conflicting value.
// Only one call may be under way at a time.
//
// No coordinator counts these writes, so promises only keep records out for which there is nothing
// newer yet.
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
		if isSuperseded || errors.Is(o.Err, kv.ErrForgetful) { // which says that the record is stored
			o.Err = nil
		}
	}
	return outcomes
}

// Keep stores the values of records as conflicting values, durably when it returns nil, and does
// not change their keys. It leaves out tombstones, expired values, and values that their keys have
// already. Conflicting values among the records stay what they are.
func (r *Replica) Keep(records []kv.Record) error {
	var values []kv.Loser
	for _, record := range records {
		if kv.OwnKey(record.Key) {
			if value, err := kv.DecodeLoser(record); err == nil && !r.IsExpired(record.Ends) {
				values = append(values, value)
			}
			continue
		}
		current, err := r.Store.Get(record.Key)
		if !record.Deleted && !r.IsExpired(record.Ends) && (err != nil || !IsSameValue(record, current)) {
			values = append(values, kv.Loser{Record: record, Node: r.WriterName(record.Version.Origin)})
		}
	}
	return r.keepConflicts(values)
}

// LoserStats are the numbers of the conflicting values on this node.
type LoserStats struct {
	// Keys is how many keys have conflicting values, Values how many these are, and Bytes the space
	// that they take.
	Keys, Values int
	Bytes        int64
	// Dropped is how many were deleted for want of room since this process began.
	Dropped uint64
}

// LoserStats returns the numbers of some seconds ago.
func (r *Replica) LoserStats() LoserStats {
	var s LoserStats
	if last := r.Conflicts.stats.Load(); last != nil {
		s = *last
	}
	s.Dropped = r.Conflicts.Dropped.Load()
	return s
}

// UpdateStats counts all records with conflicting values.
func (d *conflictDetector) UpdateStats(conflicts []kv.Entry) {
	s := &LoserStats{Values: len(conflicts)}
	keys := make(map[string]bool)
	for _, e := range conflicts {
		s.Bytes += e.Size
		keys[ConflictGroup(e.Key)] = true
	}
	s.Keys = len(keys)
	d.stats.Store(s)
}

// Losers returns the entries of all records with conflicting values, the oldest first.
func (r *Replica) Losers() (conflicts []kv.Entry, err error) {
	span := kv.Span{Prefix: kv.LoserPrefix, Limit: kv.MaxSpan}
	for more := true; more; {
		page, err := r.Store.Range(span)
		if err != nil {
			return nil, err
		}
		for _, e := range page.Entries {
			if span.After = e.Key; !e.Deleted {
				conflicts = append(conflicts, e)
			}
		}
		more = page.More
	}
	slices.SortFunc(conflicts, func(a, b kv.Entry) int { return a.Version.Compare(b.Version) })
	return conflicts, nil
}

// ConflictGroup returns what the names of all conflicting values of a key have in common, and no
// others.
func ConflictGroup(name string) string { return name[:strings.LastIndexByte(name, '/')] }
