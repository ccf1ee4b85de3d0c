package engine

import (
	"context"

	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// Router is the [access.Backend] that clients use. It turns each operation on a key of a database
// into a transaction, and passes all others to the coordinator. It is safe for concurrent use.
//
// The value of a paged collection is its root record, which clients can read and delete but not write.
type Router struct {
	access.Backend
	Databases Databases
}

// GetCached implements access.Backend. It is Store.ReadLocal for a record that is in memory, and declines keys that are
// in no database. It can wait for the disk once for each version of the head.
func (r Router) GetCached(key string) (_ record, known bool) {
	number := NumberOf(key)
	if number == None {
		return record{}, false
	}
	view, ok := r.Databases.Store.View(number)
	if !ok {
		return record{}, false
	}
	stored, known := r.Backend.GetCached(key)
	if !known {
		return record{}, false
	}
	return view.Resolve(key, stored, r.Databases.Store.Config().Replica.MayBeExpired)
}

// Get implements access.Backend.
func (r Router) Get(ctx context.Context, key string, l level) (record, receipt, error) {
	if result, isInDatabase := r.getFromDatabase(ctx, key, l); isInDatabase {
		return result.Record, result.Receipt, result.Err
	}
	return r.Backend.Get(ctx, key, l)
}

// GetWithLocal implements access.Backend.
func (r Router) GetWithLocal(ctx context.Context, key string, l level) (record, receipt, error) {
	if result, isInDatabase := r.getFromDatabase(ctx, key, l); isInDatabase {
		return result.Record, result.Receipt, result.Err
	}
	return r.Backend.GetWithLocal(ctx, key, l)
}

// getFromDatabase reads key and returns true, unless the key is known to be a plain key.
func (r Router) getFromDatabase(ctx context.Context, key string, l level) (result replication.Result, isInDatabase bool) {
	d := r.Databases
	number := NumberOf(key)
	isInDatabase, result.Err = d.Catalogue.Exists(ctx, number, l)
	if !isInDatabase {
		return result, result.Err != nil
	}
	if l == replication.LevelOne {
		if result, ok := d.Engine.GetLocal(number, key); ok {
			return result, true
		}
	}
	d.Catalogue.AwaitCreation(ctx, number)
	return d.Engine.Get(ctx, key, l), true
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
		return replication.Result{Err: AsRead(result.Err)}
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
		if err != nil && IsOutOfSpace(err) { // the value is committed even without its write-back
			result.Receipt.Version = result.Record.Version
			break
		}
		result.Receipt = written
		result.Err = AsRead(err)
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
	if !ok || h == nil || h.State != Ready || !view.ServesOne || s.cfg.Replica.MayBeExpired(result.Record.Ends) {
		return result, false
	}
	if IsUnconverted(result.Record.Meta()) {
		return result, false
	}
	result.Receipt = receipt{Version: result.Record.Version, Acks: 1, N: len(view.Indexes[0])}
	result.Record.Deleted = !h.IsVisible(result.Record.Meta())
	return finishRead(result), true
}
