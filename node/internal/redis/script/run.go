package script

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/lua"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// runTimeFactor multiplies Config.Time for a run, because the scripts of job queues move thousands of jobs at a time.
const runTimeFactor = 10

// These are the limits of a script that has its database to itself.
const (
	ExclusiveTime   = 20 * time.Second
	exclusiveMemory = 384 << 20
)

var errStopped = errors.New("the script cannot continue")

// Execute executes one valid command in the transaction of a script. An error aborts the transaction, and
// the script cannot catch it.
type Execute func(cmd *command.Command, args [][]byte) (resp.Reply, error)

// Run runs a script in a transaction, and may be called again.
// An error means that the script has exceeded a limit, was aborted or has failed because of an unsupported command,
// and that the caller must roll it back. After an error reply, its earlier writes and messages remain.
//
// isExclusive selects the higher limits. The script then uses none of the engine's CPU slots and shared memory, so
// the caller must run only one such script at a time.
func (c *Call) Run(ctx context.Context, maxValue int64, isExclusive bool, execute Execute) (resp.Reply, error) {
	s := &session{
		Call: c, maxValue: maxValue, linesToSkip: c.linesLogged,
		executor: execute, started: time.Now(), isExclusive: isExclusive,
	}
	reply, err := s.run(ctx)
	c.linesLogged = max(c.linesLogged, s.logLines)
	c.Messages = s.messages
	if s.aborted != nil {
		return reply, s.aborted
	}
	if err != nil {
		reply = s.engine.abortReply(s.script, err)
	}
	s.noteMissing(reply.Lacks)
	reply = reply.Lacking(s.lacks)
	if err != nil || isUnsupported(reply) {
		c.Messages = nil
		return reply, errreply.Limit{Text: errreply.Error(reply.Text), Lacks: reply.Lacks}
	}
	return reply, nil
}

// isUnsupported reports whether the final reply of a script is the error of an unsupported command. The script may
// have wrapped that error in its own text. Redis would have run the rest of the script, so its author has not planned
// for the state at that point, such as a hash field without its TTL.
func isUnsupported(reply resp.Reply) bool {
	return reply.Kind == resp.Error && reply.Lacks != 0 && bytes.Contains(reply.Text, []byte(command.CodeUnsupported))
}

// abort stops the script and its transaction.
func (s *session) abort(m *lua.Machine, err error) {
	s.aborted = err
	m.Interrupt(errStopped)
}

// rejectTooLarge aborts the script if reply rejects a value or message above a limit, and returns reply otherwise.
func (s *session) rejectTooLarge(m *lua.Machine, reply resp.Reply) resp.Reply {
	if command.MissingFeature(reply) == resp.LargeValues {
		s.abort(m, errreply.Error(reply.Text))
	}
	return reply
}
