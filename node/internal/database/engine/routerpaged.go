package engine

import (
	"context"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

// ReadPaged reads a key of a database from a majority. If the result is the root record of a paged
// collection, the last call of read was with that version. read is subject to the rules of Transaction.Run,
// and must not change the collection.
func (e *Engine) ReadPaged(ctx context.Context, key string, read func(*collection.Paged)) replication.Result {
	ctx = replication.EnsureDeadline(ctx)
	var root record
	t := &Transaction{ReadOnly: true, Keys: KeyList{key}, Run: func(tx *Tx) error {
		root = currentRecord(tx, key)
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
	err := e.do(ctx, NumberOf(key), t)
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
