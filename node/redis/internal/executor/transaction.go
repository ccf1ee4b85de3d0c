package executor

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// tombstoneHorizon is how long after WATCH a missing record proves that the key was not written in
// between. Replicas keep a tombstone at least twice as long, even if their memory is short.
const tombstoneHorizon = replication.MinTombstoneAge / 2

// ErrSkipped is the error of the commands in a transaction that follow a failed one.
const ErrSkipped = errreply.Unserved("ERR not executed, because an earlier command of the transaction failed")

// Watch is the state of a key at the time of WATCH.
type Watch struct {
	Key     string
	exists  bool
	version version.Version // of the value or the tombstone; zero if there was no record
	since   time.Time
}

// Watch reads the current state of key.
func (e *Executor) Watch(key string) (*Watch, error) {
	since := time.Now()
	_, receipt, err := e.Coordinator.Get(context.Background(), key, replication.LevelDefault)
	if err != nil && !errors.Is(err, replication.ErrNotFound) {
		return nil, err
	}
	return &Watch{Key: key, exists: err == nil, version: receipt.Version, since: since}, nil
}

// isUnchanged reports whether the key has not been written since WATCH, given its current record. When
// in doubt it returns false, which only makes the client retry.
func (w *Watch) isUnchanged(current replication.Record) bool {
	if current.Version.IsZero() { // never written, or its tombstone has been purged
		return !w.exists && time.Since(w.since) < tombstoneHorizon
	}
	return current.Version == w.version && current.Deleted != w.exists
}

// Outcome is the result of a transaction.
type Outcome struct {
	// Aborted is set if nothing was executed because the watched key has changed.
	Aborted bool
	// Failure is the reply to the first task that failed. It is the zero Reply if none did.
	Failure resp.Reply
	// Tasks is the number of tasks that ran or failed.
	Tasks int
}

// transaction is the state of the executor during EXEC. Its methods accept a nil receiver.
type transaction struct {
	Outcome
	guard *Watch
}

// BeginTransaction makes the following commands run strictly in order. If guard is not nil, they must
// all concern the watched key, and the caller must not call Run before EndTransaction.
func (e *Executor) BeginTransaction(guard *Watch) {
	e.Run()
	e.transaction = &transaction{guard: guard}
	if guard != nil {
		e.stage.addTask(guard.Key).guard = guard
	}
}

// EndTransaction runs the remaining commands of the transaction.
func (e *Executor) EndTransaction() Outcome {
	e.Run()
	outcome := e.transaction.Outcome
	e.transaction = nil
	return outcome
}

// HasTransactionFailed reports whether a transaction is running and one of its tasks has failed.
func (e *Executor) HasTransactionFailed() bool { return e.transaction.skipReason() != nil }

// checkKeys fails a guarded transaction that names another key, before anything has been executed.
func (t *transaction) checkKeys(keys []string) {
	if t != nil && t.guard != nil && slices.ContainsFunc(keys, func(key string) bool { return key != t.guard.Key }) {
		t.Failure = command.ErrCrossSlot.Reply()
	}
}

// skipReason returns why no further stage may run, or nil.
func (t *transaction) skipReason() error {
	if t != nil && t.Failure.Kind == resp.Error {
		return ErrSkipped
	}
	return nil
}

// record adds the result of a task to the outcome.
func (t *transaction) record(done *task) {
	if t == nil {
		return
	}
	t.Tasks++
	t.Aborted = done.guardFailed && done.err == nil
	if done.err != nil && t.Failure.Kind != resp.Error {
		t.Failure = errreply.For(done.err, done.writes)
	}
}
