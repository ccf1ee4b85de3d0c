package script

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/lua"
	"github.com/protocol7/snakes/node/redis/resp"
)

// These errors interrupt an atomic run.
var (
	errFirstKey    = errors.New("the script has reached its first key")
	errOtherKey    = errors.New("the script has chosen another first key")
	errSeveralKeys = errors.New("the script needs several keys")
	errSuspended   = errors.New("the script continues without atomicity")
)

// Bind runs the script up to its first command on a key, and sets c.Key to that key. If that command
// needs several keys, the script may be suspended instead. If the script ends before that, Bind returns
// its reply and true. maxValue is the maximum value size in bytes.
func (c *Call) Bind(ctx context.Context, maxValue int64, now time.Time) (reply resp.Reply, isDone bool) {
	c.boundAt = now
	s := &session{Call: c, entry: command.Entry{MaxValue: maxValue}, now: now, clock: now, isBinding: true}
	reply, err := s.run(ctx)
	if err == errFirstKey || err == errSuspended {
		c.linesLogged = s.logLines
		return reply, false
	}
	return s.finalReply(reply, err), true
}

// Run runs a script that Bind has bound to a key, from the start, on the entry of that key. It modifies
// the entry only if the script succeeds. Run may be called again with a newer entry.
//
// If the script is suspended, Run keeps the changes that it has made so far and returns the zero Reply.
func (c *Call) Run(ctx context.Context, entry *command.Entry, now time.Time) resp.Reply {
	c.suspended = nil
	c.Messages = nil
	s := &session{Call: c, entry: entry.Clone(), now: now, clock: now, linesToSkip: c.linesLogged}
	reply, err := s.run(ctx)
	if err == errOtherKey {
		// The script derives its key from TIME. It chooses the bound key again if it sees the same time
		// as in Bind, which also lies between the request and the reply.
		s = &session{Call: c, entry: entry.Clone(), now: now, clock: c.boundAt, linesToSkip: c.linesLogged}
		reply, err = s.run(ctx)
	}
	if s.hasSucceeded || err == errSuspended {
		*entry = s.entry
	}
	if err == errSuspended {
		return resp.Reply{}
	}
	return s.finalReply(reply, err)
}

// IsSuspended reports whether the latest call of Bind or Run has stopped at a command that needs several
// keys. Once the entry of that call has been stored, [Call.RunNonAtomic] continues the script.
func (c *Call) IsSuspended() bool { return c.suspended != nil }

// applyToBoundKey executes a command on the entry of the run, if the command needs nothing else.
func (s *session) applyToBoundKey(m *lua.Machine, cmd *command.Command, args, keys [][]byte) resp.Reply {
	now := s.now
	switch {
	case len(keys) == 0:
		now = s.clock
	case !command.AreSame(keys):
		return s.needSeveralKeys(m, keys)
	case s.isBinding:
		s.Key = keys[0]
		m.Interrupt(errFirstKey)
	case bytes.Equal(keys[0], s.Key):
		s.hasUsedKey = true
	case s.hasUsedKey:
		return s.needSeveralKeys(m, keys)
	default:
		s.noteRejected(keys)
		m.Interrupt(errOtherKey)
	}
	reply := cmd.ApplyToOne(&s.entry, args, now)
	if command.MissingFeature(reply) == resp.SeveralKeys {
		return s.needSeveralKeys(m, keys)
	}
	return reply
}

// needSeveralKeys handles a command that needs more than the bound key.
//
// As in Redis Cluster, a script can catch the error for a key that it has not declared. A script that
// declares several keys expects to reach all of them, so it must not continue with only one.
func (s *session) needSeveralKeys(m *lua.Machine, keys [][]byte) resp.Reply {
	s.noteRejected(keys)
	switch {
	case s.Rejection == "":
		s.suspended = &suspension{calls: s.calls, logLines: s.logLines}
		m.Interrupt(errSuspended)
	case !command.AreSame(s.keys):
		m.Interrupt(errSeveralKeys)
	}
	return s.rejectedKeys.AddTo(s.Rejection.Reply())
}

// noteRejected sets rejectedKeys to the bound key, the keys of the rejected command and the declared keys.
func (c *Call) noteRejected(keys [][]byte) {
	var names command.KeyNames
	if c.Key != nil {
		names = names.With(c.Key)
	}
	c.rejectedKeys = names.With(keys...).With(c.keys...)
}
