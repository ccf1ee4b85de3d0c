package engine

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

// ErrRootRecord is returned for a write of a root record. Such a record names its pages, so a client that could write
// one could read and delete those of others.
var ErrRootRecord = errkind.Errorf(errkind.ErrDatabaseState,
	"A stream or a large collection can be written only with Redis commands in its database. "+
		"Nothing was written.")

// WriteKind is how a write relates to the previous value of its key.
type WriteKind int

// The kinds of write.
const (
	Replacing   WriteKind = iota // such as PUT, which discards the holds of the key, and reads only its metadata
	Editing                      // such as LPUSH, which keeps them if the result is a collection
	Overwriting                  // like Replacing, and independent of the previous value
)

// Update is the coordinator's Update as a transaction. The commit needs a majority at any level.
func (e *Engine) Update(ctx context.Context, key string, l level, kind WriteKind, c change) (receipt, error) {
	if err := replication.ValidKey(key); err != nil {
		return receipt{}, err
	}
	ctx = replication.EnsureDeadline(ctx)
	u := &keyUpdate{engine: e, key: key, kind: kind, change: c, level: l}
	began := time.Now()
	result, err := u.execute(ctx)
	if err != nil {
		return result, err
	}
	if current := u.current; !u.writes {
		if found, ok := e.store.findVersion(ctx, current, u.awaitRecord); ok {
			current.Version = found
		}
		result.Version = current.Version
		return result, &replication.ConditionError{Current: current.Meta()}
	}
	keyWait := time.Since(began)
	result, err = e.store.awaitWritten(ctx, u.next, l, u.awaitRecord)
	if kind == Editing { // as for a plain key, only the last step shows the load of this node
		result.KeyWait = keyWait
	}
	if err != nil {
		missed, ok := errors.AsType[*replication.QuorumError](err)
		if !ok {
			missed = &replication.QuorumError{Op: "put", Err: err}
		}
		missed.Written = replication.WrittenUnknown // the client must not assume that it can retry
		return result, missed
	}
	return result, nil
}

// replaceRecord writes next in place of current. As for a plain key, deleting a missing key is a write.
func replaceRecord(tx *Tx, current, next record, kind WriteKind) error {
	keepsValue := !next.Deleted && next.ContentType == current.ContentType && bytes.Equal(next.Value, current.Value)
	editsMembers := kind == Editing && !next.Deleted && collection.TypeOf(next.ContentType) != collection.String
	if !keepsValue && !editsMembers {
		tx.DropHolds(current.Key)
	}
	switch {
	case next.Deleted:
		if err := tx.cfg.Replica.Admit(current.Key, true); err != nil {
			return err
		}
		tx.write(tx.load(current.Key), Value{})
		tx.changesHead = true
	case collection.IsPaged(next.ContentType) && !keepsValue:
		return ErrRootRecord
	default:
		if next.Ends < 0 {
			next.Ends = 1 // any past time has the same effect
		}
		if collection.IsStreamJSON(next.ContentType) {
			return putStream(tx, current.Key, next)
		}
		tx.Put(current.Key, Value{Exists: true, ContentType: next.ContentType, Ends: next.Ends, Bytes: next.Value})
	}
	return nil
}
