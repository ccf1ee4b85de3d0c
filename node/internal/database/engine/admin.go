package engine

import "context"

// transactor is the part of the Engine that the catalogue and recovery use. Their transactions read the
// state of a database in Tx.head, and change it through Tx.control.
type transactor interface {
	// Do runs a transaction if the database is ready, and administer runs one in any state.
	Do(ctx context.Context, number int, run func(*Tx) error) error
	administer(ctx context.Context, number int, run func(*Tx) error) error
	// settle waits until all committed writes are records, and awaitSweep until all flushed records are deleted.
	settle(ctx context.Context, number int) (*head, error)
	awaitSweep(ctx context.Context, number int) error
	// pin keeps all later writes in the head until unpin.
	pin(ctx context.Context, number int, id uint64) (*head, error)
	unpin(ctx context.Context, number int, id uint64) (*head, error)
}

// administer runs a transaction in any state of the database.
func (e *Engine) administer(ctx context.Context, number int, run func(tx *Tx) error) error {
	return e.do(ctx, number, &Transaction{Run: run, isInternal: true, hasWaited: true})
}

// settle returns the current head of a database, once a majority has all its entries as records.
func (e *Engine) settle(ctx context.Context, number int) (h *head, _ error) {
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
	_, err := e.settle(ctx, number)
	return err
}
