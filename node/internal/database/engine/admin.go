package engine

import (
	"context"

	"github.com/protocol7/snakes/node/internal/database/head"
)

// AdminTx is a transaction of the catalogue or of recovery. It has no policy, and can change the state of its database.
type AdminTx struct{ *Tx }

// Head returns the state that the transaction sees. A change to it lasts only if ChangeHead has been called.
func (tx AdminTx) Head() *head.Head { return tx.head }

// ChangeHead is like Head, and makes the transaction commit.
func (tx AdminTx) ChangeHead() *head.Head {
	tx.control()
	return tx.head
}

// Overwrite writes any record of the database without reading it. Unless it is cached, a key counts as new.
func (tx AdminTx) Overwrite(key string, v Value) { tx.overwrite(key, v) }

// Add writes a key unless it has a value that has not expired, and reports whether it has written.
func (tx AdminTx) Add(key string, v Value) bool {
	it := tx.load(key)
	if it.Exists && !tx.now.IsExpired(it.Ends) {
		return false
	}
	tx.write(it, v)
	return true
}

// StampOf returns the stamp of the last write of a key, or 0.
func (tx AdminTx) StampOf(key string) int64 { return tx.load(key).stamp }

// CheckGrowth returns an error if the writes so far lack space. Without it, the transaction ignores a full disk.
func (tx AdminTx) CheckGrowth() error { return tx.checkGrowth() }

// Administer runs a transaction in any state of the database, and without size limits. run is subject to the rules of
// Transaction.Run.
func (e *Engine) Administer(ctx context.Context, number int, run func(AdminTx) error) error {
	return e.administer(ctx, number, func(tx *Tx) error { return run(AdminTx{tx}) })
}

// Configure changes the settings of a database.
func (e *Engine) Configure(ctx context.Context, number int, settings head.Settings) error {
	return e.Do(ctx, number, func(tx *Tx) error {
		if tx.Settings() != settings {
			tx.control().Settings = settings
		}
		return nil
	})
}

// administer is Administer for the transactions of this package.
func (e *Engine) administer(ctx context.Context, number int, run func(tx *Tx) error) error {
	return e.do(ctx, number, &Transaction{Run: run, isInternal: true, hasWaited: true})
}

// Settle returns the current head of a database, once a majority has all its entries as records.
func (e *Engine) Settle(ctx context.Context, number int) (h *head.Head, _ error) {
	t := &Transaction{ReadOnly: true, isInternal: true, settles: true}
	t.Run = func(tx *Tx) error {
		h = tx.head
		return nil
	}
	err := e.do(ctx, number, t)
	return h, err
}

// WriteBackAll waits until a majority has all committed writes of a database as records.
func (e *Engine) WriteBackAll(ctx context.Context, number int) error {
	_, err := e.Settle(ctx, number)
	return err
}
