package executor

import (
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/atomicdb"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/resp"
)

// Unit is a command, script or MULTI block that runs as one transaction of an atomic database.
type Unit struct {
	// Execute returns the reply. It has the contract of atomicdb.Transaction.Run.
	Execute func(tx *atomicdb.Tx) (resp.Reply, error)
	// Reply receives the result.
	Reply *resp.Reply
	// OnSuccess, unless nil, is called once the unit has taken effect.
	OnSuccess func()
	ReadOnly  bool
	// RequestBytes is the size of the arguments, and ExpectedBytes estimates that of the reply.
	RequestBytes, ExpectedBytes int64

	transaction atomicdb.Transaction
	trace       *Trace
	replyBytes  int64
}

// Err returns the error of a unit that has run.
func (u *Unit) Err() error { return u.transaction.Err }

// HasBlocked returns atomicdb.Transaction.HasBlocked.
func (u *Unit) HasBlocked() bool { return u.transaction.HasBlocked }

// AddUnit queues a unit after all earlier commands. The next call of Run executes it.
func (e *Executor) AddUnit(database int, u *Unit) {
	if len(e.units) == 0 || len(e.units) == maxStageKeys || database != e.unitDatabase {
		e.Run()
	}
	e.prepare(u)
	e.units = append(e.units, u)
	e.unitDatabase = database
	e.stage.readBytes += u.ExpectedBytes
}

func (e *Executor) prepare(u *Unit) {
	u.trace = e.Trace
	u.transaction = atomicdb.Transaction{ReadOnly: u.ReadOnly, Quota: e.Quota}
	u.transaction.Run = func(tx *atomicdb.Tx) (err error) {
		e.refund(u)
		if *u.Reply, err = u.Execute(tx); err != nil {
			return err
		}
		size := ReplySize(*u.Reply)
		if err = e.replies.charge(size); err == nil {
			u.replyBytes = size
		}
		return err
	}
}

func (e *Executor) refund(u *Unit) {
	e.replies.used.Add(-u.replyBytes)
	u.replyBytes = 0
}

// runUnits executes the queued units in order.
func (e *Executor) runUnits() {
	units := e.units
	e.units = nil
	started := time.Now()
	if err := e.admitAndExecute(units); err != nil {
		for _, u := range units {
			u.transaction.Err = err
		}
	}
	e.stage.readBytes = 0
	e.finishUnits(e.unitDatabase, units, time.Since(started))
}

func (e *Executor) admitAndExecute(units []*Unit) (err error) {
	limit := e.Reads
	ctx := context.Background()
	if slices.ContainsFunc(units, func(u *Unit) bool { return !u.ReadOnly }) {
		limit = e.Writes
		if ctx, err = e.BeginWrite(); err != nil {
			return err
		}
	}
	if err := e.replies.reserve(min(e.stage.readBytes, maxBatchBytes)); err != nil {
		return err
	}
	cost := int64(0)
	transactions := make([]*atomicdb.Transaction, len(units))
	for i, u := range units {
		cost += limit.Cost(u.RequestBytes)
		transactions[i] = &u.transaction
	}
	if err := limit.Admit(cost); err != nil {
		return err
	}
	defer limit.Release(cost)
	e.Databases.Execute(ctx, e.unitDatabase, transactions)
	return nil
}

// AwaitUnit runs a blocking command, see atomicdb.Databases.Await. It takes no admission slot. No other
// command may be pending.
func (e *Executor) AwaitUnit(ctx context.Context, database int, u *Unit, keys []string) {
	e.prepare(u)
	e.Databases.Await(ctx, database, &u.transaction, keys)
	if u.Err() != context.Canceled {
		e.finishUnits(database, []*Unit{u}, 0)
	}
}

// TryUnit is like AwaitUnit, but the unit fails with atomicdb.ErrWouldBlock instead of waiting.
func (e *Executor) TryUnit(database int, u *Unit) {
	e.prepare(u)
	e.Databases.Execute(context.Background(), database, []*atomicdb.Transaction{&u.transaction})
	if u.Err() != atomicdb.ErrWouldBlock {
		e.finishUnits(database, []*Unit{u}, 0)
	}
}

func (e *Executor) finishUnits(database int, units []*Unit, elapsed time.Duration) {
	e.stageCount++
	shortage := e.replies.reserve(0)
	for _, u := range units {
		t := &u.transaction
		if t.Err == nil && t.Stamp == 0 && u.replyBytes > smallReply {
			t.Err = shortage // the reply to a write is sent even without memory
		}
		u.trace.addStage(e.stageCount, elapsed)
		if t.Stamp != 0 {
			e.writeCount++
		}
		switch {
		case t.Err != nil:
			e.refund(u)
			*u.Reply = errreply.For(t.Err, t.Stamp != 0)
			if t.Stamp != 0 {
				e.uncertainCount++
			}
		case t.Stamp != 0:
			e.lastWrite = lastWrite{atomicdb.HeadKey(database), t.Receipt.Version, t.Receipt.Acks, true}
		}
		if t.Err == nil && u.OnSuccess != nil {
			u.OnSuccess()
		}
		e.Metrics.Observe(!u.ReadOnly, u.Reply.IsFailure || errkind.IsExpected(t.Err), elapsed)
	}
}

// CheckReplySize returns an error if replies of the given total size could never be sent.
func (e *Executor) CheckReplySize(size int64) error {
	if size > e.replies.limit {
		return e.replies.errTooLarge()
	}
	return nil
}
