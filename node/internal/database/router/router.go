package router

import (
	"context"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/access"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// Short names for the signatures in this package.
type (
	level   = replication.Level
	receipt = replication.Receipt
	record  = replication.Record
	change  = func(current record) (next record, write bool)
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
	number := dbnumber.Of(key)
	if number == head.None {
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
	if result, isRead := r.getFromDatabase(ctx, key, l); isRead {
		return result.Record, result.Receipt, result.Err
	}
	return r.Backend.Get(ctx, key, l)
}

// GetWithLocal implements access.Backend.
func (r Router) GetWithLocal(ctx context.Context, key string, l level) (record, receipt, error) {
	if result, isRead := r.getFromDatabase(ctx, key, l); isRead {
		return result.Record, result.Receipt, result.Err
	}
	return r.Backend.GetWithLocal(ctx, key, l)
}

// getFromDatabase reads key and returns true, unless the key is known to be a plain key.
func (r Router) getFromDatabase(ctx context.Context, key string, l level) (_ replication.Result, isRead bool) {
	d := r.Databases
	number := dbnumber.Of(key)
	if exists, err := d.Catalogue.Exists(ctx, number, l); !exists {
		return replication.Result{Err: err}, err != nil
	}
	if l == replication.LevelOne {
		if result, ok := d.Engine.GetLocal(number, key); ok {
			return result, true
		}
	}
	d.Catalogue.AwaitCreation(ctx, number)
	return d.Engine.Get(ctx, key, l), true
}
