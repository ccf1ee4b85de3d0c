package pipeline

import (
	"fmt"
	"sync/atomic"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/admission"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

const (
	// MaxBatchBytes is how many bytes of replies a pipeline accumulates before they are sent.
	MaxBatchBytes = 1 << 20
	// maxBacklog is the size of the replies above which they are sent even in the middle of a batch. It is larger
	// than MaxBatchBytes, because that costs a further commit.
	maxBacklog = 4 << 20
	// minReplyLimit limits the replies of one command or transaction, unless values may be larger.
	minReplyLimit = 64 << 20
	// SmallReply is larger than the reply to any command that changes the state of a connection.
	SmallReply = 4 << 10
)

// Replies accounts for the replies that have not been sent yet. Only Charge, ChargeAlone, Refund, CheckSize and
// IsBackedUp are safe for concurrent use.
type Replies struct {
	// Expected estimates the size of the replies of the pending commands.
	Expected int64

	limit   int64
	used    atomic.Int64 // the engine charges it from its own goroutines
	account admission.Account
	memory  admission.Reservation
	loans   admission.Account
	loan    admission.Reservation // see Borrow
	// shortage is the error with which ReserveKeyless has failed in this batch, or nil.
	shortage error
}

// Charge accounts for a reply of the given size, unless that exceeds the limit.
func (b *Replies) Charge(size int64) error {
	if b.used.Add(size) > b.limit {
		b.used.Add(-size)
		return b.ErrTooLarge()
	}
	return nil
}

// ChargeAlone is Charge with a limit that ignores the other replies. The caller bounds those with IsBackedUp.
func (b *Replies) ChargeAlone(size int64) error {
	err := b.CheckSize(size)
	if err == nil {
		b.used.Add(size)
	}
	return err
}

// IsBackedUp reports whether the replies must be sent before another transaction runs.
func (b *Replies) IsBackedUp() bool { return b.used.Load() > maxBacklog }

// Release frees the memory of the replies, which have been sent.
func (b *Replies) Release() {
	b.memory.ShrinkTo(0)
	b.loan.ShrinkTo(0)
	b.used.Store(0)
	b.shortage = nil
}

// Refund undoes Charge.
func (b *Replies) Refund(size int64) { b.used.Add(-size) }

// Available returns the size of the replies that can still be charged.
func (b *Replies) Available() int64 { return b.limit - b.used.Load() }

// CheckSize returns an error if replies of the given total size could never be sent.
func (b *Replies) CheckSize(size int64) error {
	if size > b.limit {
		return b.ErrTooLarge()
	}
	return nil
}

// Cover reserves the memory for replies that have turned out to be larger than expected.
func (b *Replies) Cover() error {
	used := b.used.Load()
	if used <= max(backpressure.SmallBody, b.memory.Held()) {
		return nil
	}
	b.memory.ShrinkTo(0) // the limit admits more than its size only to a connection that holds nothing
	return b.memory.Grow(used)
}

// AreSmall reports whether the replies need no reservation.
func (b *Replies) AreSmall() bool { return b.used.Load() <= backpressure.SmallBody }

// TryCover reports whether the replies have their memory. It reserves that only if it need not wait.
func (b *Replies) TryCover() bool {
	missing := b.used.Load() - b.memory.Held()
	if b.AreSmall() || missing <= 0 {
		return true
	}
	return b.memory.TryGrow(missing)
}

// Borrow bounds the replies to writes, which must be sent even if Settle finds no memory for them. A transaction calls
// it before its commit, and is rolled back after an error. It does not wait.
func (b *Replies) Borrow() error {
	missing := b.used.Load() - b.memory.Held() - b.loan.Held()
	if missing > backpressure.SmallBody && !b.loan.TryGrow(missing) {
		b.loans.Limit.OnOverload()
		return errkind.ErrOverloaded
	}
	return nil
}

// Settle reserves the memory for the replies of a finished stage, which then need no loan.
func (b *Replies) Settle() error {
	err := b.Reserve(0)
	if err == nil {
		b.loan.ShrinkTo(0)
	}
	return err
}

// Reserve ensures that there is memory for the unsent replies and for expected more bytes.
func (b *Replies) Reserve(expected int64) error {
	total := b.used.Load() + expected
	switch {
	case expected > b.limit:
		return b.ErrTooLarge()
	case total <= max(backpressure.SmallBody, b.memory.Held()):
		return nil
	}
	return b.memory.Grow(total - b.memory.Held())
}

// ErrTooLarge returns the error for replies that exceed the limit.
func (b *Replies) ErrTooLarge() error {
	return errreply.Unserved(fmt.Sprintf("ERR the reply would exceed %d bytes; request less data at a time", b.limit))
}

// ChargeReply accounts for a reply that no stage has produced. It returns that reply, or an error reply if
// the unsent replies would be too large.
func (b *Replies) ChargeReply(reply resp.Reply) resp.Reply {
	if err := b.Charge(command.ReplySize(reply)); err != nil {
		return errreply.ForRead(err)
	}
	return reply
}

// ReserveKeyless is ChargeReply for a command that has not written. It also reserves the memory, and replaces
// a large reply by an error if there is none. A small reply is kept, because its command may have changed the
// state of the connection.
func (b *Replies) ReserveKeyless(reply resp.Reply) resp.Reply {
	size := command.ReplySize(reply)
	if err := b.Charge(size); err != nil {
		return errreply.ForRead(err)
	}
	// After a shortage, each further reply would wait as well.
	if b.shortage == nil && b.used.Load() > max(backpressure.SmallBody, b.memory.Held()) {
		b.shortage = b.Reserve(backpressure.SmallBody) // more than needed, to reserve rarely
	}
	if b.shortage != nil && size > SmallReply {
		b.used.Add(-size)
		return errreply.ForRead(b.shortage)
	}
	return reply
}

// IsFull reports whether the replies should be sent before more commands are added.
func (b *Replies) IsFull() bool {
	return b.Expected+b.used.Load() > MaxBatchBytes
}
