package txrun

import (
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
)

// A stage reserves the memory for its replies before it runs, which takes a lookup for each key. After small replies,
// a stage of reads omits those lookups. If its replies are then large and there is no memory for them, it discards
// them instead of keeping them while it waits, and runs again with a reservation.

// expectedRangeBytes is the assumed size of the reply to a read of many members. The record of a large
// collection does not show it.
const expectedRangeBytes = 16 << 10

// expect adds the expected replies of a pending transaction to the next reservation.
func (e *Executor) expect(t *transaction) {
	for _, c := range t.calls {
		e.Pipeline.Replies.Expected += t.estimateReply(c)
	}
}

// expectAnySize makes the next reservation cover all pending transactions.
func (e *Executor) expectAnySize(pending []*transaction) {
	e.expectsSmallReplies = false
	e.Pipeline.Replies.Expected = 0
	for _, t := range pending {
		e.expect(t)
	}
}

// estimateReply returns the expected size of the reply to a command.
func (t *transaction) estimateReply(c *pipeline.Call) int64 {
	cmd := c.Command
	first := cmd.KeyArgs.First
	switch {
	case first == 0 || first >= len(c.Args) || !isRead(c) || cmd.Has(command.ShortReply):
		return 0
	case cmd.Has(command.Decodes) && cmd.Flags&command.Fast == 0:
		return expectedRangeBytes
	case cmd.Has(command.Decodes):
		return 0
	}
	key, err := t.names.Key(c.Args[first])
	if err != nil { // the command reports it
		return 0
	}
	if t.kind == kindCommand && cmd.Apply != nil {
		t.key = key
	}
	if t.executor.expectsSmallReplies {
		return 0
	}
	local, _ := t.executor.Store.Lookup(key) // zero without a readable record
	return local.Size
}
