package redis

import (
	"bytes"
	"context"

	"github.com/protocol7/snakes/node/internal/atomicdb"
	"github.com/protocol7/snakes/node/internal/pubsub"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/atomicrun"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/internal/executor"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/node/redis/script"
)

// expectedRangeBytes is the assumed size of the reply to a read of many members. The record of a large
// collection does not show it.
const expectedRangeBytes = 16 << 10

// Redeliver implements atomicdb.Config.Redeliver.
func Redeliver(tx *atomicdb.Tx, key string, elements []byte, ends int64) error {
	return atomicrun.Redeliver(tx, key, elements, ends)
}

// isAtomic reports whether the selected database is atomic.
func (s *session) isAtomic() (bool, error) {
	return s.server.config.Databases.IsAtomic(context.Background(), s.client.Database, s.readLevel())
}

// checkOrdinary returns an error if any of the keys, which database 0 has named, is in an atomic database.
func (s *session) checkOrdinary(keys []string) error {
	for _, key := range keys {
		isAtomic, err := s.server.config.Databases.IsAtomic(context.Background(), atomicdb.NumberOf(key), s.readLevel())
		if isAtomic {
			return atomicrun.ErrOtherDatabase
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// startIfAtomic starts a command and returns true, unless it is left to the executor or its handler. Those
// reach the keys of an atomic database one at a time, through atomicdb.Router.
func (s *session) startIfAtomic(c *call) bool {
	if !atomicrun.Executes(c.cmd) || c.cmd.Has(command.VisitsAllKeys) {
		return false
	}
	switch isAtomic, err := s.isAtomic(); {
	case err != nil:
		c.reply = errreply.ForRead(err)
	case !isAtomic && c.cmd.AtomicOnly != 0:
		c.reply = c.cmd.NeedsAtomic()
	case !isAtomic:
		return false
	case s.transaction.isOpen() || s.isInScript: // it began in an ordinary database
		c.reply = atomicrun.ErrOtherDatabase.Reply()
	default:
		c.args = keepArgs(c.args)
		if !s.blockIfNeeded(c) {
			s.startAtomic(c)
		}
	}
	return true
}

// keepArgs returns a copy of args that stays valid after the batch.
func keepArgs(args [][]byte) [][]byte {
	kept := make([][]byte, len(args))
	for i, arg := range args {
		kept[i] = arg
		if len(arg) <= resp.SmallWord {
			kept[i] = bytes.Clone(arg) // it points into the read buffer
		}
	}
	return kept
}

// atomicCall is a command in an atomic database.
type atomicCall struct {
	*call
	script *script.Call // nil unless the command is a valid script
	// isInvalid is set if the reply is an error that needs no transaction.
	isInvalid bool
	hasEffect bool
}

// newAtomicCall does the work of a command that need not delay the other clients of the database, and adds
// its estimates to u.
func (s *session) newAtomicCall(c *call, u *executor.Unit) *atomicCall {
	a := &atomicCall{call: c}
	isRead := c.cmd.Flags&command.ReadOnly != 0
	first := c.cmd.KeyArgs.First
	if c.cmd.Has(command.RunsScript) {
		a.script, c.reply = s.server.scripts.Parse(s.view.scriptContext, c.args)
		a.isInvalid = a.script == nil
		isRead = a.isInvalid || a.script.ReadOnly
	} else if first > 0 && first < len(c.args) {
		u.ExpectedBytes += s.noteKey(c.cmd, c.args[first], isRead)
	}
	if a.script != nil {
		a.script.Publish = s.checkScriptMessages()
		a.script.Inspector = s.newInspector()
	}
	u.ReadOnly = u.ReadOnly && isRead
	for _, arg := range c.args {
		u.RequestBytes += int64(len(arg))
	}
	return a
}

// noteKey counts the first key of a command for the busiest keys, and returns the expected size of the reply.
func (s *session) noteKey(cmd *command.Command, name []byte, isRead bool) int64 {
	key, err := s.database().Key(name)
	if err != nil {
		return 0 // the command reports it
	}
	s.view.policy.CountKey(key, !isRead)
	switch {
	case !isRead || cmd.Has(command.ShortReply):
		return 0
	case cmd.Has(command.Decodes) && cmd.Flags&command.Fast == 0:
		return expectedRangeBytes
	case cmd.Has(command.Decodes):
		return 0
	}
	local, _ := s.executor.Store.Lookup(key) // zero without a readable record
	return local.Size
}

// newRunner returns a function that creates the runner for each run of a transaction in the selected database.
func (s *session) newRunner() func(*atomicdb.Tx) *atomicrun.Runner {
	names := s.database()
	v := s.view
	return func(tx *atomicdb.Tx) *atomicrun.Runner {
		return &atomicrun.Runner{
			Tx:       tx,
			Names:    names,
			Policy:   v.policy,
			Env:      &s.env,
			Now:      v.execution.Clock.Read(),
			MaxValue: v.execution.MaxValue,
		}
	}
}

// execute runs the command. An error aborts the transaction.
func (a *atomicCall) execute(r *atomicrun.Runner) (resp.Reply, error) {
	switch {
	case a.isInvalid:
		return a.reply, nil
	case a.script != nil:
		return a.script.RunAtomic(a.view.scriptContext, r.MaxValue, r.TryExecute)
	}
	r.Found = 0
	r.Missing = 0
	reply := r.Execute(a.cmd, a.args)
	a.trace.Found = r.Found
	a.trace.Missing = r.Missing
	return reply, nil
}

// expectAtomicMessages adds a script to the outbox. It publishes once its transaction has taken effect.
func (s *session) expectAtomicMessages(a *atomicCall) {
	if a.script == nil {
		return
	}
	s.expectMessages(a.call, &command.Plan{Messages: func(resp.Reply) []pubsub.Message {
		if !a.hasEffect {
			return nil
		}
		return a.script.Messages
	}})
}

// startAtomic queues a command as a transaction of its own.
func (s *session) startAtomic(c *call) {
	u := &executor.Unit{Reply: &c.reply, ReadOnly: true}
	a := s.newAtomicCall(c, u)
	if a.isInvalid {
		return
	}
	s.bindUnit(u, a, a.execute)
	s.executor.AddUnit(c.database, u)
	s.expectAtomicMessages(a)
}

// bindUnit makes u run a single command with execute. If that is a pop, the elements are held until the client
// has the reply.
func (s *session) bindUnit(u *executor.Unit, a *atomicCall, execute func(*atomicrun.Runner) (resp.Reply, error)) {
	newRunner := s.newRunner()
	var held atomicdb.HoldID
	u.Execute = func(tx *atomicdb.Tx) (resp.Reply, error) {
		r := newRunner(tx)
		reply, err := execute(r)
		if err == nil {
			r.CreditPop(a.cmd)
			held = r.Hold(a.cmd, a.args, reply)
		}
		return reply, err
	}
	database := a.database
	u.OnSuccess = func() {
		a.hasEffect = true
		if held != 0 {
			s.conn.OnDelivered(func() { s.server.config.Databases.Release(database, held) })
		}
	}
}
