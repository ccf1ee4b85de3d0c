package redis

import (
	"errors"
	"slices"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/internal/executor"
	"github.com/protocol7/snakes/node/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/redis/resp"
)

// manyKeys is the number of keys above which a command reserves memory for its per-key replies.
const manyKeys = 512

// maxKeptCalls limits the capacity of session.calls that an idle connection keeps.
const maxKeptCalls = 1024

// call is a command whose reply is pending.
type call struct {
	name  string // for metrics and logs; empty for an unknown command
	reply resp.Reply
	// A command that was split into steps has one part per step, and join combines them.
	parts []resp.Reply
	join  func(parts []resp.Reply) resp.Reply

	// These fields are for accounting. cmd and args are nil unless the command was started.
	cmd      *command.Command
	args     [][]byte
	trace    executor.Trace
	view     *view
	database int
	isQueued bool // the reply is QUEUED
}

// result returns the reply. All steps of the call must have run.
func (c *call) result() resp.Reply {
	if c.join != nil {
		c.reply = c.join(c.parts)
		c.parts = nil
		c.join = nil
	}
	if c.cmd != nil && command.IsCrossSlot(c.reply) {
		keys, _ := c.cmd.Keys(c.args) // an invalid key count has another error
		c.reply = command.KeyNames{}.With(keys...).AddTo(c.reply)
	}
	return c.reply
}

// ServeBatch implements transport.Handler.
func (s *session) ServeBatch() (hasMore bool) {
	s.isBusy.Store(true)
	if s.blocked != nil {
		s.serveBlocked()
	}
	s.updateGrant()
	s.isDebug = s.server.config.Log.IsDebug()
	s.batchStart = s.writeCount()
	s.outbox.uncertainBefore = s.executor.UncertainCount()
	for !hasMore {
		if s.presence.isKilled.Load() {
			s.conn.CloseAfterReplies()
		}
		args, err := s.conn.Next()
		if err != nil {
			s.rejectInput(err)
		} else if args != nil {
			s.handle(args)
		} else {
			break
		}
		hasMore = s.executor.IsBatchFull() || s.blocked != nil
	}
	s.completeCalls(s.blocked != nil)
	s.publish()
	s.conn.SetLargeBatches(s.executor.WantsLargeBatches())
	return hasMore
}

// RepliesSent implements transport.Handler.
func (s *session) RepliesSent() {
	s.executor.EndBatch()
	s.isBusy.Store(false)
}

// HoldsMemory implements transport.Handler.
func (s *session) HoldsMemory() bool { return s.transaction.memory.Held() > 0 }

// Protocol implements transport.Handler.
func (s *session) Protocol() int { return s.client.Protocol }

// rejectInput replies to input that the transport could not turn into a command.
func (s *session) rejectInput(err error) {
	if problem, ok := errors.AsType[*resp.ProtocolError](err); ok {
		s.reject("", resp.Errorf("ERR Protocol error: %s", problem.Problem))
		s.conn.CloseAfterReplies()
		return
	}
	refusal, _ := errors.AsType[*resp.Refusal](err)
	name := knownName([]byte(refusal.Command))
	reply := errreply.ForRead(refusal.Err)
	if errors.Is(err, resp.ErrTooLong) {
		reply = resp.Errorf("%s %v; keys are limited to %d bytes, and values to %d by --max-value",
			command.CodeTooLarge, refusal.Err, keyspace.MaxName, s.server.config.MaxValue)
	}
	if cmd, found := command.Find([]byte(name)); found && cmd.Has(command.Watches) { // its handler never sees it
		s.transaction.unguarded = severalKeys
	}
	s.reject(name, reply)
}

// knownName returns name in lower case if it is a known Redis command, and "" otherwise. This keeps
// client input out of logs and bounds the number of distinct names.
func knownName(name []byte) string {
	if cmd, found := command.Find(name); found {
		return cmd.Name
	}
	label, _ := command.FindMissing(name)
	return label
}

// reject replies to a command that is not executed. A transaction that it belongs to will abort.
func (s *session) reject(name string, reply resp.Reply) {
	s.transaction.poison()
	s.calls = append(s.calls, &call{name: name, reply: reply, database: s.client.Database})
}

// handle validates a command, and then queues or starts it.
func (s *session) handle(args [][]byte) {
	cmd, found := command.Find(args[0])
	if s.isLate && !(found && cmd.Has(command.WhileStopping)) {
		s.refuseLate()
		return
	}
	if !found {
		name := ""
		if s.CheckAuthenticated() == nil { // anonymous clients must not fill the log
			name = knownName(args[0])
		}
		s.reject(name, command.Unknown(args))
		return
	}
	s.presence.noteCommand(cmd)
	s.sentinel.noteCommand(cmd)
	if reply, ok := cmd.Check(args); !ok {
		s.reject(cmd.Name, reply)
		return
	}
	if err := s.authorize(cmd.Role); err != nil {
		s.reject(cmd.Name, errreply.ForRead(err))
		return
	}
	if err := s.checkContext(cmd); err != nil {
		s.reject(cmd.Name, errreply.ForRead(err))
		return
	}
	s.tracker.noteCommand(cmd, args)
	if s.transaction.isOpen() && !cmd.Immediate {
		if err := s.transaction.enqueue(cmd, args); err != nil {
			s.reject(cmd.Name, errreply.ForRead(err))
		} else {
			s.calls = append(s.calls, &call{reply: queued, isQueued: true})
		}
		return
	}
	if cmd.Barrier {
		s.completeCalls(true)
	}
	if !s.replyFromCache(cmd, args) {
		if c := s.start(cmd, args); s.blocked == nil {
			s.calls = append(s.calls, c)
		}
	}
	s.client.HasRunCommand = true
}

// replyFromCache is the fast path for reads after READONLY. It reports whether it has replied.
func (s *session) replyFromCache(cmd *command.Command, args [][]byte) bool {
	readsKey := cmd.Apply != nil && cmd.Flags&command.ReadOnly != 0 && len(args) > cmd.KeyArgs.First
	if !s.client.LocalReads || len(s.calls) > 0 || !readsKey || cmd.AtomicOnly != 0 {
		return false
	}
	key, err := s.database().Key(args[cmd.KeyArgs.First])
	if err != nil {
		return false
	}
	c := &s.cachedCall
	*c = call{name: cmd.Name, cmd: cmd, args: args, view: s.view, database: s.client.Database}
	defer func() { *c = call{} }()
	s.executor.Trace = &c.trace
	reply, ok := s.executor.ReadCached(key, cmd.Apply, args, s.conn.Buffered())
	if ok {
		s.deliver(c, reply)
	}
	return ok
}

// start starts a command. The reply of a key command is available after the executor has run.
func (s *session) start(cmd *command.Command, args [][]byte) *call {
	c := &call{name: cmd.Name, cmd: cmd, args: args, view: s.view, database: s.client.Database}
	s.executor.Trace = &c.trace
	switch {
	case s.startIfAtomic(c):
	case cmd.Apply != nil:
		s.startOnKey(c, cmd, args)
	case cmd.Plan != nil:
		s.startPlan(c, cmd, args)
	case cmd.Publish != nil:
		s.startPublish(c)
	case cmd.Handle != nil:
		s.handleTimed(c)
		s.executor.ReadLevel = s.readLevel() // only barriers change it
		switch {
		case cmd.Immediate: // EXEC has charged its replies, and the others are tiny
		case cmd.Flags&command.Write != 0:
			c.reply = s.executor.ChargeReply(c.reply)
		default:
			c.reply = s.executor.ReserveKeyless(c.reply)
		}
	default:
		c.reply = s.executor.ReserveKeyless(cmd.Keyless(args, s.executor.Clock.Wall()))
	}
	return c
}

// startOnKey passes a single-key command to the executor.
func (s *session) startOnKey(c *call, cmd *command.Command, args [][]byte) {
	if len(args) <= cmd.KeyArgs.First {
		c.reply = s.executor.ApplyWithoutKey(cmd.Apply, args)
		return
	}
	key, err := s.database().Key(args[cmd.KeyArgs.First])
	if err != nil {
		c.reply = errreply.ForRead(err)
		return
	}
	s.executor.Begin(kindOf(cmd, args), key)
	s.executor.Add(key, stepOf(cmd, cmd.Apply, args, &c.reply))
}

// startPlan passes the steps of a multi-key command or a script to the executor.
func (s *session) startPlan(c *call, cmd *command.Command, args [][]byte) {
	plan := cmd.Plan(&s.env, args)
	s.expectMessages(c, &plan)
	switch {
	case plan.Rename != nil && !s.transaction.isOpen():
		s.rename(c, &plan)
	case plan.Sequence != nil && s.client.Grant.NonAtomic:
		s.runSequence(c, &plan)
	case plan.Apply == nil:
		c.reply = plan.Reply
	default:
		s.startSteps(c, &plan)
	}
}

// startSteps passes the steps of a plan that has Apply to the executor.
func (s *session) startSteps(c *call, plan *command.Plan) {
	keys, problem := s.resolveKeys(plan)
	if keys == nil {
		c.reply = problem
		return
	}
	kind := kindOf(c.cmd, c.args)
	if plan.ReadOnly {
		kind = executor.Read
	}
	c.parts = make([]resp.Reply, len(keys))
	c.join = plan.Join
	s.executor.Begin(kind, keys...)
	for i, key := range keys {
		step := stepOf(c.cmd, plan.Apply, plan.StepArgs(c.args[0], i), &c.parts[i])
		step.IsScript = plan.IsScript
		step.Grows = max(step.Grows, plan.Grows)
		s.executor.Add(key, step)
	}
}

// rename executes a plan that has Rename.
func (s *session) rename(c *call, plan *command.Plan) {
	keys, problem := s.resolveKeys(plan)
	if keys == nil {
		c.reply = problem
		return
	}
	if err := s.checkOrdinary(keys); err != nil {
		c.reply = errreply.ForRead(err)
		return
	}
	s.executor.Rename(keys[0], keys[1], plan.Rename.IfAbsent, &c.reply)
}

// resolveKeys returns the stored key for each step of a plan. If any key or value is invalid, it returns
// nil and an error reply, so that no step runs.
func (s *session) resolveKeys(plan *command.Plan) ([]string, resp.Reply) {
	if plan.Steps() > manyKeys {
		if err := s.conn.Reserve(int64(plan.Steps()) * command.ReplyOverhead); err != nil {
			return nil, errreply.ForRead(err)
		}
	}
	maxValue := s.server.config.MaxValue
	isTooLarge := func(value []byte) bool { return int64(len(value)) > maxValue }
	keys := make([]string, 0, plan.Steps())
	for step := range slices.Chunk(plan.Args, plan.Width) {
		key, err := s.database().Key(step[0])
		switch {
		case err != nil:
			return nil, errreply.ForRead(err)
		case slices.ContainsFunc(step[1:], isTooLarge):
			return nil, command.ValueTooLarge(maxValue)
		}
		keys = append(keys, key)
	}
	return keys, resp.Reply{}
}

func kindOf(cmd *command.Command, args [][]byte) executor.Kind {
	switch {
	case cmd.Flags&command.ReadOnly != 0:
		return executor.Read
	case cmd.Blind != nil && cmd.Blind(args):
		return executor.BlindWrite
	}
	return executor.Update
}

// completeCalls runs the pending commands and queues their replies. isFollowed is set if another command
// of the batch comes after them.
func (s *session) completeCalls(isFollowed bool) {
	s.sendOutbox()
	// go-redis resends a whole pipeline if its first reply is retryable (pipelineReadCmds in redis.go).
	// That is safe only if no command of the pipeline has written or is still to come.
	isRetrySafe := !isFollowed && s.writeCount() == s.batchStart
	if isRetrySafe && len(s.calls) > 0 && errreply.IsRetryable(s.calls[0].result()) {
		s.conn.AwaitPendingInput()
	}
	isRetrySafe = isRetrySafe && !s.conn.HasPendingInput()
	for _, c := range s.calls {
		reply := c.result()
		s.closeIfNotReady(reply)
		if !isRetrySafe {
			reply = errreply.NotRetryable(reply, "this command had no effect, but others in its pipeline may have")
		}
		s.deliver(c, reply)
	}
	s.flushTally()
	clear(s.calls)
	s.calls = s.calls[:0]
	if cap(s.calls) > maxKeptCalls {
		s.calls = nil
	}
}

// deliver queues a reply unless CLIENT REPLY suppresses it. The zero Reply is never sent.
func (s *session) deliver(c *call, reply resp.Reply) {
	s.account(c, reply)
	switch {
	case reply.Kind == 0:
	case reply.Kind == resp.Push: // the confirmation of a subscription is never suppressed
		s.client.SkipNext = false
		s.conn.Reply(reply)
	case s.client.Muted, s.client.SkipNext:
		s.client.SkipNext = false
	default:
		s.conn.Reply(reply)
	}
}
