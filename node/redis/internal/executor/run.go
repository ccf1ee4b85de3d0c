package executor

import (
	"context"
	"errors"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/internal/access"
	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/replication"
)

// Run runs the open stage. Afterwards every step that was added has its reply.
func (e *Executor) Run() {
	if len(e.stage.tasks) == 0 {
		return
	}
	tasks := e.stage.tasks
	replies := &e.Pipeline.Replies
	readBytes := replies.Expected
	replies.Expected = 0
	defer e.stage.reset()
	if err := e.transaction.skipReason(); err != nil {
		failAll(tasks, err)
		return
	}
	if e.transaction != nil {
		// A transaction cannot be split, and its estimate counts the whole value for each command. Only
		// its actual replies decide whether it exceeds the limit.
		readBytes = min(readBytes, replies.Available())
	}
	started := time.Now()
	if err := replies.Reserve(readBytes); err != nil {
		failAll(tasks, err)
	} else {
		e.admitAndRun(tasks)
		for _, t := range tasks {
			e.separateIfRejected(t)
		}
		e.coverReplies(tasks)
	}
	e.Pipeline.EndStage(time.Since(started))
	for _, t := range tasks {
		e.record(t)
	}
}

// record accounts for a task that has run.
func (e *Executor) record(t *task) {
	hasFailed := t.err != nil && errkind.Of(t.err).Class.IsServerError()
	for i := range t.steps {
		s := &t.steps[i]
		e.Pipeline.RecordStep(s.trace, t.writes, hasFailed, max(0, t.receipt.KeyWait-t.ran))
		if t.err == nil && !t.guardFailed {
			s.trace.AddLookup(s.found)
		}
	}
	if t.written {
		e.Pipeline.RecordWrite(t.receipt.Acks)
	}
	if t.err != nil && t.mayHaveWritten() {
		e.Pipeline.RecordUncertainWrite()
	}
	e.transaction.record(t)
}

// admitAndRun runs the tasks of a stage, of which either all or none write.
func (e *Executor) admitAndRun(tasks []*task) {
	isWrite := tasks[0].writes || tasks[0].guard != nil
	size := func(i int) int64 { return tasks[i].size }
	err := e.Pipeline.Admit(isWrite, len(tasks), size, func(ctx context.Context) time.Time {
		defer e.failOnPanic(tasks...)
		if !isWrite {
			e.readAll(tasks)
			return time.Time{}
		}
		started := time.Now()
		e.writeAll(ctx, tasks)
		// Admitting fewer writes would not shorten the wait for a contended key, whose updates share their rounds.
		keyWait := time.Duration(0)
		for _, t := range tasks {
			keyWait = max(keyWait, t.receipt.KeyWait)
		}
		return started.Add(keyWait)
	})
	if err != nil {
		failAll(tasks, err)
	}
}

// separateIfRejected runs the steps of t in smaller groups if they were rejected together. For lack of space
// or for the size of a reply, they run one at a time, so that only the commands that caused the rejection
// fail, and not those that are pipelined with them. If they took too long, they run in halves.
func (e *Executor) separateIfRejected(t *task) {
	if t.err == nil || len(t.steps) == 1 || e.transaction != nil || t.mayHaveWritten() {
		return
	}
	groupSize := 1
	switch {
	case t.err == errTooSlow:
		groupSize = (len(t.steps) + 1) / 2
	case errkind.Of(t.err).Class != errkind.NoSpace && !errors.Is(t.err, e.Pipeline.Replies.ErrTooLarge()):
		return
	}
	for steps := range slices.Chunk(t.steps, groupSize) {
		group := &task{
			key: t.key, steps: steps, writes: t.writes, size: t.size, decodes: t.decodes,
		}
		e.admitAndRun([]*task{group})
		e.separateIfRejected(group)
		if group.written {
			t.written = true
			t.receipt = group.receipt
		}
		if group.writes && group.err != nil && errreply.MayHaveTakenEffect(group.err) {
			t.err = group.err
		}
	}
}

// failOnPanic must be deferred. It turns a panic into an error for the tasks.
func (e *Executor) failOnPanic(tasks ...*task) {
	if value := recover(); value != nil {
		e.OnPanic(value, debug.Stack())
		failAll(tasks, errkind.ErrInternal)
	}
}

func (e *Executor) readAll(tasks []*task) {
	keys := make([]string, len(tasks))
	for i, t := range tasks {
		keys[i] = t.key
	}
	now := e.readClock() // by a later reading, a value that has been renewed since could have no time left
	results := e.Coordinator.GetAll(context.Background(), keys, e.ReadLevel)
	var entry command.Entry // it escapes, so the keys share one
	for i := range results {
		err := results[i].Err
		if err == nil || errors.Is(err, replication.ErrNotFound) {
			entry = e.entryOf(results[i].Record, now)
			err = e.apply(tasks[i], &entry, now.Wall)
		}
		if err != nil {
			tasks[i].fail(err)
		}
	}
}

// writeAll runs tasks that may write. It reads the clock after admission, so that waiting for the limit
// does not shorten a TTL.
func (e *Executor) writeAll(ctx context.Context, tasks []*task) {
	now := e.readClock()
	var blind, updates []*task
	var records []replication.Record
	for _, t := range tasks {
		switch record, isBlind := e.applyBlind(t, now); {
		case !isBlind:
			t.lacksTime = !now.Known
			updates = append(updates, t)
		case record.Ends != 0 && !now.Known:
			t.fail(replication.ErrClusterTimeUnknown)
		default:
			blind = append(blind, t)
			records = append(records, record)
		}
	}
	var running sync.WaitGroup
	defer running.Wait()
	var begun []*task
	defer func() {
		for _, t := range begun {
			receipt, err := t.await()
			e.finishUpdate(t, receipt, err)
		}
	}()
	for _, t := range updates {
		switch {
		case len(tasks) == 1:
			e.update(ctx, t)
		case t.decodes || t.rename != nil: // these may block or use much CPU time
			running.Go(func() { e.update(ctx, t) })
		default:
			t.await = e.Coordinator.BeginUpdate(ctx, t.key, e.changeOf(t))
			begun = append(begun, t)
		}
	}
	if len(blind) == 0 {
		return
	}
	defer e.failOnPanic(blind...)
	for i, result := range e.Coordinator.WriteAll(ctx, records, replication.LevelDefault) {
		t := blind[i]
		t.receipt = result.Receipt
		t.written = result.Err == nil
		if !t.written {
			t.fail(result.Err)
		}
	}
}

// applyBlind executes t without reading its key, and returns the record to write. It returns false if
// the result depends on the current value. That includes a blind write that is rejected, because the
// steps after it must see the value that it left in place.
func (e *Executor) applyBlind(t *task, now command.Instant) (record replication.Record, ok bool) {
	if !t.startsBlind || t.guard != nil {
		return record, false
	}
	entry := e.entryOf(replication.Record{}, now)
	if e.apply(t, &entry, now.Wall) != nil || t.steps[0].Reply.Kind == resp.Error {
		return record, false
	}
	record = e.recordOf(&entry, replication.Record{}, now)
	record.Key = t.key
	return record, true
}

// update applies all steps of t to the current value atomically.
func (e *Executor) update(ctx context.Context, t *task) {
	defer e.failOnPanic(t)
	if t.rename != nil {
		t.rename.run(ctx)
		return
	}
	if t.isGroupable() && e.updateInGroup(ctx, t) {
		return
	}
	receipt, err := e.Coordinator.Update(ctx, access.Update{Key: t.key, Change: e.changeOf(t)})
	e.finishUpdate(t, receipt, err)
}

// changeOf returns the function of the update for t.
func (e *Executor) changeOf(t *task) access.Change {
	return func(current replication.Record) (next replication.Record, write bool) {
		next, write, t.rejected = e.applyTo(t, current)
		return next, write
	}
}

// finishUpdate records the result of the update for t.
func (e *Executor) finishUpdate(t *task, receipt replication.Receipt, err error) {
	t.receipt = receipt
	t.written = err == nil
	if isNoOp(err) {
		err = t.rejected
	}
	if err != nil {
		e.failUpdate(t, err)
	}
}

// failUpdate fails a task, and reports a panic that the coordinator has recovered from.
func (c *Config) failUpdate(t *task, err error) {
	if p, ok := errors.AsType[*replication.PanicError](err); ok {
		c.OnPanic(p.Value, p.Stack)
	}
	t.fail(err)
}

// applyTo returns the record that t makes of the current one, and whether to write it.
func (e *Executor) applyTo(t *task, current replication.Record) (next replication.Record, write bool, err error) {
	t.guardFailed = t.guard != nil && !t.guard.isUnchanged(current)
	if t.guardFailed {
		return current, false, nil
	}
	if t.lacksTime && current.Ends != 0 && !t.steps[0].has(command.Deletes) {
		return current, false, replication.ErrClusterTimeUnknown
	}
	now := e.readClock() // the update may have waited seconds for its key
	entry := e.entryOf(current, now)
	started := time.Now()
	err = e.apply(t, &entry, now.Wall)
	t.ran += time.Since(started)
	if err != nil {
		return current, false, err
	}
	if !entry.Changed {
		return current, e.mustRenewTombstone(&entry, current), nil
	}
	next = e.recordOf(&entry, current, now)
	if !now.Known && next.Ends != 0 && next.Ends != current.Ends {
		return current, false, replication.ErrClusterTimeUnknown
	}
	return next, true, nil
}

// mustRenewTombstone reports whether the DEL of a key that is already deleted must write a new tombstone.
// An unreachable member may hold a value that it was writing when it stopped. That value would be newer
// than the current tombstone, and would reappear when the member returns.
//
// A key without any record gets no tombstone, because tombstones cannot be purged while a member is down,
// and applications delete many keys that have never existed.
func (e *Executor) mustRenewTombstone(entry *command.Entry, current replication.Record) bool {
	return entry.DeletedMissing && !current.Version.IsZero() && e.IsMemberDown()
}
