package executor

import (
	"fmt"
	"sync/atomic"

	"github.com/protocol7/snakes/node/internal/backpressure"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/admission"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/resp"
)

const (
	// maxBatchBytes is how many bytes of replies a pipeline accumulates before they are sent.
	maxBatchBytes = 1 << 20
	// minReplyLimit limits the replies of one command or transaction, unless values may be larger.
	minReplyLimit = 64 << 20
	// smallReply is larger than the reply to any command that changes the state of a connection.
	smallReply = 4 << 10
)

// replyBudget accounts for the replies that have not been sent yet.
type replyBudget struct {
	limit   int64
	used    atomic.Int64 // the tasks of a stage charge it concurrently
	account admission.Account
	memory  admission.Reservation
	// shortage is the error with which ReserveKeyless has failed in this batch, or nil.
	shortage error
}

// charge accounts for a reply of the given size, unless that exceeds the limit.
func (b *replyBudget) charge(size int64) error {
	if b.used.Add(size) > b.limit {
		b.used.Add(-size)
		return b.errTooLarge()
	}
	return nil
}

// reserve ensures that there is memory for the unsent replies and for expected more bytes.
func (b *replyBudget) reserve(expected int64) error {
	total := b.used.Load() + expected
	switch {
	case expected > b.limit:
		return b.errTooLarge()
	case total <= max(backpressure.SmallBody, b.memory.Held()):
		return nil
	}
	return b.memory.Grow(total - b.memory.Held())
}

func (b *replyBudget) errTooLarge() error {
	return errreply.Error(fmt.Sprintf("ERR the reply would exceed %d bytes; request less data at a time", b.limit))
}

// ReplySize returns the approximate memory usage of a reply.
func ReplySize(r resp.Reply) int64 {
	size := int64(len(r.Text)) + command.ReplyOverhead
	for _, item := range r.Items {
		size += ReplySize(item)
	}
	return size
}

// ChargeReply accounts for a reply that no task produced. It returns that reply, or an error reply if
// the unsent replies would be too large.
func (e *Executor) ChargeReply(reply resp.Reply) resp.Reply {
	if err := e.replies.charge(ReplySize(reply)); err != nil {
		return errreply.ForRead(err)
	}
	return reply
}

// ReserveKeyless is ChargeReply for a command that has not written. It also reserves the memory, and replaces
// a large reply by an error if there is none. A small reply is kept, because its command may have changed the
// state of the connection.
func (e *Executor) ReserveKeyless(reply resp.Reply) resp.Reply {
	b := &e.replies
	size := ReplySize(reply)
	if err := b.charge(size); err != nil {
		return errreply.ForRead(err)
	}
	// After a shortage, each further reply would wait as well.
	if b.shortage == nil && b.used.Load() > max(backpressure.SmallBody, b.memory.Held()) {
		b.shortage = b.reserve(backpressure.SmallBody) // more than needed, to reserve rarely
	}
	if b.shortage != nil && size > smallReply {
		b.used.Add(-size)
		return errreply.ForRead(b.shortage)
	}
	return reply
}

// ReserveReply reserves n more bytes for a reply that is built in parts.
func (e *Executor) ReserveReply(n int64) error {
	if e.replies.memory.Held()+n > e.replies.limit {
		return e.replies.errTooLarge()
	}
	return e.replies.memory.Grow(n)
}

// Consume calls run, which executes a command for a script, and releases the memory of its reply, which
// is not sent to the client. No stage may be open before or after run.
func (e *Executor) Consume(run func() resp.Reply) resp.Reply {
	defer e.replies.used.Store(e.replies.used.Load())
	defer e.replies.memory.ShrinkTo(e.replies.memory.Held())
	return run()
}

// IsBatchFull reports whether the replies should be sent before more commands are added.
func (e *Executor) IsBatchFull() bool {
	return e.stage.readBytes+e.replies.used.Load() > maxBatchBytes
}

// WantsLargeBatches reports whether the pipeline would be faster in larger batches, because each batch reads
// or rewrites a large value.
func (e *Executor) WantsLargeBatches() bool { return e.sharesLargeValue }

// EndBatch releases the memory of the replies, which have been sent.
func (e *Executor) EndBatch() {
	e.replies.memory.ShrinkTo(0)
	e.replies.used.Store(0)
	e.sharesLargeValue = false
	e.replies.shortage = nil
	e.lastWrite.isInBatch = false
	e.batch = nil
	e.Trace = nil // it would keep its command in memory
}
