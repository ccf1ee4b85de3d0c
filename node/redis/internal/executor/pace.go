package executor

import (
	"context"
	"time"

	"github.com/protocol7/snakes/node/internal/backpressure"
)

// While an application is paced, its stages are small, because the writes of other applications
// share a journal sync with them.
const (
	pacedStageKeys  = 32
	pacedStageBytes = 64 << 10
)

// Charge records work for the connection's application. It is added to the shared counter once per
// batch, or before the connection waits in Pace.
func (e *Executor) Charge(work time.Duration) { e.work += work }

func (e *Executor) flushWork() {
	e.Application.Charge(e.work)
	e.work = 0
}

// Pace waits while the connection's application has to leave the node to others. It returns an error if
// the wait was too long, except in a transaction, which would then be applied only in part.
func (e *Executor) Pace() error {
	if err := e.awaitTurn(); err != nil && e.transaction == nil {
		e.Writes.OnOverload()
		return err
	}
	return nil
}

// PaceReplies delays the replies of a long batch that has not called Pace, such as one of cached reads. It
// does not delay a few commands, so that health checks and new connections do not time out.
func (e *Executor) PaceReplies() {
	const fewCommands = 16
	if !e.hasPaced && e.work > fewCommands*backpressure.RedisCommandWork {
		_ = e.awaitTurn() // the commands have already been executed
	}
}

func (e *Executor) awaitTurn() error {
	if !e.Application.IsPaced() {
		return nil
	}
	e.hasPaced = true
	e.flushWork()
	return e.Application.Pace(context.Background(), backpressure.MaxWait)
}

// isStageFull reports whether the open stage has no room for another key.
func (e *Executor) isStageFull() bool {
	keys := len(e.stage.tasks)
	if e.Application.IsPaced() && e.transaction == nil {
		return keys >= pacedStageKeys || e.stage.valueBytes >= pacedStageBytes
	}
	return keys == maxStageKeys
}

// work returns the estimated CPU time of a task that has run, apart from its scripts.
func (t *task) work() time.Duration {
	work := backpressure.KeyReadWork
	if t.writes {
		work = backpressure.KeyWriteWork
	}
	return work + time.Duration(t.size)*backpressure.ByteWork + backpressure.TimedWork(t.applyTime)
}
