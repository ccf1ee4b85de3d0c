package executor

import (
	"context"
	"time"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/replication"
)

// ReadLocal immediately executes a read on the record that read returns, within the same limits as a stage. If read
// returns false, so does ReadLocal, and the step has no reply. No stage may be open.
func (e *Executor) ReadLocal(key string, step Step, read func() (replication.Record, bool)) (hasReply bool) {
	replies := &e.Pipeline.Replies
	defer func(expected int64) { replies.Expected = expected }(replies.Expected) // for the caller's pending commands
	e.commandKind = Read
	step.trace = e.Pipeline.Trace
	t := &task{key: key, size: e.estimateSize(key, step, nil), decodes: step.has(command.Decodes)}
	t.steps = append(t.firstStep[:0], step)
	started := time.Now()
	hasReply = true
	run := func(context.Context) time.Time {
		defer e.failOnPanic(t)
		now := e.readClock()
		record, ok := read()
		if hasReply = ok; ok {
			entry := e.entryOf(record, now)
			if err := e.apply(t, &entry, now.Wall); err != nil {
				t.fail(err)
			}
		}
		return time.Time{}
	}
	err := replies.Reserve(e.estimateReply(t, step, t.size))
	if err == nil {
		err = e.Pipeline.Admit(false, 1, func(int) int64 { return t.size }, run)
	}
	if !hasReply {
		return false
	}
	if err == nil {
		err = replies.Cover() // the record may be larger than the one in the store
	}
	if err != nil {
		t.fail(err)
	}
	e.Pipeline.EndStage(time.Since(started))
	e.record(t)
	return true
}
