package txrun

import (
	"errors"
	"fmt"
	"strings"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// backlogAdvice ends the error for a transaction above the limits. A retry would fail in the same way.
const backlogAdvice = "If a job queue has a backlog, " +
	`see "Backlogs" in node/docs/queues.md at https://github.com/protocol7/snakes`

// Name implements engine.Sender. It includes the first key, because a library uses one script for all its queues.
func (t *transaction) Name() string {
	for _, c := range t.calls {
		if keys, _ := c.Command.Keys(c.Args); len(keys) > 0 {
			return t.describe() + " " + string(keys[0])
		}
	}
	return t.describe()
}

// describe returns the words for t in an error message. They contain no input of the client.
func (t *transaction) describe() string {
	for _, c := range t.calls {
		if c.Script != nil {
			return "script " + c.Script.Hash()
		}
	}
	if len(t.calls) == 1 {
		return strings.ToUpper(t.calls[0].Command.Name)
	}
	return "a transaction"
}

// errorReply returns the reply for the error of t. At a limit, it says who has reached it and what helps.
func (t *transaction) errorReply() resp.Reply {
	reply := errreply.For(t.Err, t.Stamp != 0)
	if !errors.Is(t.Err, errkind.ErrTransactionSize) {
		return reply
	}
	text := fmt.Sprintf("%s. This concerns %s in database %d. ",
		strings.TrimSuffix(string(reply.Text), "."), t.describe(), t.names.Number)
	if err := t.executor.Engine.CheckExclusive(); err != nil {
		text += errreply.Describe(err) + " "
	}
	return resp.Errorf("%s%s", text, backlogAdvice).As(reply.Class).Lacking(resp.LargeTransactions)
}
