package engine

import (
	"context"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
	"github.com/protocol7/snakes/replication/version"
)

// ReadPaged reads a key of a database from a majority. If the result is the root record of a paged
// collection, the last call of read was with that version. read is subject to the rules of Transaction.Run,
// and must not change the collection.
func (e *Engine) ReadPaged(ctx context.Context, key string, read func(*collection.Paged)) replication.Result {
	ctx = replication.EnsureDeadline(ctx)
	var root record
	t := &Transaction{ReadOnly: true, Keys: KeyList{key}, Run: func(tx *Tx) error {
		root = currentRecord(tx, key)
		root.Version = tx.completeVersion(root)
		tx.wantRecord(key, replication.LevelQuorum)
		if !collection.IsPaged(root.ContentType) {
			return nil
		}
		paged, err := collection.Open(collection.TypeOf(root.ContentType), root.Value, tx.Pages(key))
		if err == nil {
			read(paged)
		}
		return err
	}}
	err := e.do(ctx, dbnumber.Of(key), t)
	return e.store.completeRead(ctx, replication.Result{Record: root, Receipt: t.Receipt, Err: err}, t.awaitRecord)
}

// putStream stores a stream that a client has sent as JSON.
func putStream(tx *Tx, key string, sent record) error {
	stream, err := collection.DecodeStream(sent.Value, tx.Pages(key))
	if err != nil {
		return errkind.Errorf(errkind.ErrBadHeader,
			"The value does not match its Content-Type: %v. Nothing was written.", err)
	}
	tx.Put(key, Value{Exists: true, ContentType: stream.ContentType(), Ends: sent.Ends, Bytes: stream.Encode()})
	return nil
}

// Get is the coordinator's Get as a transaction. It needs a majority at any level.
func (e *Engine) Get(ctx context.Context, key string, l level) (result replication.Result) {
	ctx = replication.EnsureDeadline(ctx)
	read := &keyUpdate{engine: e, key: key, kind: Editing, level: l}
	result.Receipt, result.Err = read.execute(ctx)
	result.Record = read.current
	return e.store.completeRead(ctx, result, read.awaitRecord)
}

// completeRead gives the record that a transaction has read the version of its write-back. await may be nil.
func (s *storage) completeRead(ctx context.Context, result replication.Result, await awaitFunc) replication.Result {
	if result.Err != nil {
		return replication.Result{Err: store.AsRead(result.Err)}
	}
	found, ok := s.findVersion(ctx, result.Record, await)
	switch {
	case ok:
		result.Receipt.Version = found
	case result.Record.Deleted:
		result.Receipt.Version = version.Version{}
	default:
		committed := result.Record
		committed.Version.Dot = version.Dot{}
		written, err := s.writeBackAlone(ctx, committed, replication.LevelQuorum)
		if err != nil && store.IsOutOfSpace(err) { // the value is committed even without its write-back
			result.Receipt.Version = result.Record.Version
			break
		}
		result.Receipt = written
		result.Err = store.AsRead(err)
	}
	return finishRead(result)
}

func finishRead(result replication.Result) replication.Result {
	result.Record.Version = result.Receipt.Version
	if result.Err == nil && result.Record.Deleted {
		result.Err = replication.ErrNotFound
	}
	if result.Err != nil {
		result.Record = record{}
	}
	return result
}

// GetLocal reads this node's record of key, which is committed but may be stale, or returns false if the read needs
// Get. Unlike store.Store.ReadLocal, it ignores entries, because they have no complete version.
func (e *Engine) GetLocal(number int, key string) (result replication.Result, ok bool) {
	s := e.store
	view := s.cfg.Replica.Members.View()
	h, _ := s.SharedHead(number)
	result.Record, ok = s.LocalRecord(key)
	if !ok || h == nil || h.State != head.Ready || !view.ServesOne || s.cfg.Replica.MayBeExpired(result.Record.Ends) {
		return result, false
	}
	if store.IsUnconverted(result.Record.Meta()) {
		return result, false
	}
	result.Receipt = receipt{Version: result.Record.Version, Acks: 1, N: len(view.Indexes[0])}
	result.Record.Deleted = !h.IsVisible(result.Record.Meta())
	return finishRead(result), true
}
