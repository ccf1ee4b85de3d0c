package txrun

import (
	"errors"
	"strings"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/redis/command"
)

// batchLimits are the reply sizes at which XREAD and XREADGROUP stop after their transaction has exceeded a limit
// once, twice and three times. A consumer repeats the same command, so an error would stop it permanently.
var batchLimits = [...]int64{8 << 20, 256 << 10, 1}

// meterFor returns the meter for a command, or nil. The replies that a script receives do not reach the client.
func (r *runner) meterFor(effects command.Traits) command.Meter {
	if r.isInScript || !effects.Has(command.MetersReply) {
		return nil
	}
	return r
}

// AddToReply implements command.Meter.
func (r *runner) AddToReply(bytes int64) {
	r.replyBytes += bytes
	r.callBytes += bytes
	if err := r.transaction.executor.Pipeline.Replies.CheckSize(r.replyBytes); err != nil {
		r.tx.Abort(err)
	}
	r.tx.NoteReply(bytes)
}

// EndsBatch implements command.Meter.
func (r *runner) EndsBatch(count int) bool {
	t := r.transaction
	if t.Shorten == nil { // only a transaction that reads a batch can become shorter
		t.Shorten = t.shorten
	}
	if t.shortenings == 0 {
		return false
	}
	limit := batchLimits[t.shortenings-1]
	if count == 0 { // the backlog of one stream should not starve the others
		limit *= 2
	}
	return r.callBytes >= limit
}

// shorten implements engine.Transaction.Shorten.
func (t *transaction) shorten(err error) bool {
	isTooLarge := errors.Is(err, errkind.ErrTransactionSize) || strings.HasPrefix(err.Error(), command.CodeTooLarge) ||
		errors.Is(err, t.executor.Pipeline.Replies.ErrTooLarge())
	if !isTooLarge || t.shortenings == len(batchLimits) {
		return false
	}
	t.shortenings++
	return true
}
