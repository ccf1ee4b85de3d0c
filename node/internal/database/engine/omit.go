package engine

import (
	"bytes"
	"context"
	"errors"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
)

// An entry that changes only the expiry time of a key, as the renewal of a session does, omits the value from the
// stored head. It refers to a write-back that a majority has instead (A11). The node that has made the entry keeps the
// value in memory, and the others read it from the record.

// recordedValue is a value that an entry could omit.
type recordedValue struct {
	value []byte
	since int64 // 0 if there is none
}

// findRecorded returns the value of an item before its first write in the round, if a majority has it as a record.
func (tx *Tx) findRecorded(it *item) recordedValue {
	r := tx.round
	if len(it.Bytes) == 0 || tx.transaction.isInternal || len(it.Bytes) < r.cfg.MinOmitted {
		return recordedValue{}
	}
	if e := r.base.Entries[it.key]; e != nil && !e.IsStored {
		return recordedValue{it.Bytes, e.Omitted.Since}
	}
	return recordedValue{it.Bytes, it.stamp}
}

// takeOmission returns what the entry of a written item omits.
func (r *round) takeOmission(it *item) head.Omission {
	recorded := it.recorded
	it.recorded = recordedValue{}
	next := r.pass.next
	// A flush deletes the record, and the backup of a pin may have been started before the record was stored.
	isSafe := next.Floor == r.base.Floor && len(next.Pins)+len(r.base.Pins) == 0
	if recorded.since == 0 || !isSafe || !it.Exists || !bytes.Equal(it.Bytes, recorded.value) {
		return head.Omission{}
	}
	return head.Omission{Since: recorded.since, Size: int64(len(it.Bytes))}
}

// readOmitted is readRecord for an entry that lacks its value. If the record has another one, it is stale or newer
// than the base, and the round runs again. Otherwise it is corrupt.
func (tx *Tx) readOmitted(key string, e *head.Entry) record {
	source := tx.readStored(key)
	hasValue := e.IsValueIn(source)
	tx.round.setUnreadable(key, !hasValue)
	stored := e.Record(key)
	if hasValue {
		stored.Value = source.Value
	}
	return stored
}

// errReplaced means that the write-back of an entry is needless, because that of a later write exists.
var errReplaced = errors.New("a later write has replaced the entry")

// fetchOmitted returns the value that an entry lacks.
func (s *storage) fetchOmitted(ctx context.Context, key string, e *head.Entry) ([]byte, error) {
	if local, _ := s.LocalRecord(key); e.IsValueIn(local) {
		return local.Value, nil
	}
	newest, _, err := s.cfg.Coordinator.Confirm(ctx, []replication.KeyVersion{{Key: key}}, 0)
	switch {
	case store.IsDamage(err), err == nil && len(newest) == 0:
	case err != nil:
		return nil, err
	case e.IsValueIn(newest[0]):
		return newest[0].Value, nil
	case newest[0].Version.IsWriteBack() && newest[0].Version.Wall > e.Stamp:
		return nil, errReplaced
	}
	return nil, errUnreadableKey(key)
}

// addValues completes the records of a flight whose entries lack their values, and returns those to store. One
// without a readable value does not hold up the others.
func (f *flight) addValues(ctx context.Context, h *head.Head, source omittedValues) (complete []record) {
	for _, r := range f.records {
		var err error
		e := h.Entries[r.Key]
		if e.LacksValue() {
			r.Value, err = source.fetchOmitted(ctx, r.Key, e)
		}
		switch {
		case err == nil && e.Omitted.Size >= largeWriteBack:
			complete = append(complete, source.asRenewal(r))
		case err == nil:
			complete = append(complete, r)
		case err != errReplaced:
			if f.unreadable == nil {
				f.unreadable = make(map[string]error)
			}
			f.unreadable[r.Key] = err
		}
	}
	return complete
}

// asRenewal returns a write-back that names the local record as its base, if that has the same value. The store does
// not cache large values, and peers cannot take an omitted one from the head, so they would need it whole.
func (s *storage) asRenewal(r record) record {
	if local, _ := s.LocalRecord(r.Key); local.Version.Wall < r.Version.Wall {
		return r.WithBase(local)
	}
	return r
}

// omittedValues is the part of storage that completes the write-backs of entries that omit their values.
type omittedValues interface {
	fetchOmitted(ctx context.Context, key string, e *head.Entry) ([]byte, error)
	asRenewal(r record) record
}
