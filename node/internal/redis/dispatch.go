package redis

import (
	"errors"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/internal/pipeline"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// manyKeys is the number of keys above which a command reserves memory for its per-key replies.
const manyKeys = 512

// maxKeptCalls limits the capacity of session.calls that an idle connection keeps.
const maxKeptCalls = 1024

// call is a command whose reply is pending.
type call struct {
	// Call has no Command and no Args unless the command was started.
	pipeline.Call
	// join, unless nil, waits for the final reply.
	join func() resp.Reply
	// pushes is set if the call is not a command, and only gives these messages their place among the replies.
	pushes []resp.Reply

	// These fields are for accounting.
	name     string // empty for an unknown command
	view     *view
	database int
	isQueued bool // the reply is QUEUED

	hangsUp    bool // the connection closes instead of the reply; see guardExec
	isReusable bool // nothing uses the call once its reply has been delivered
}

// result returns the reply. All steps of the call must have run.
func (c *call) result() resp.Reply {
	if c.join != nil {
		c.Reply = c.join()
		c.join = nil
	}
	return c.Reply
}

// retryHazard returns why a client must not resend the pipeline of a call that has a retryable error.
func (c *call) retryHazard() string {
	if c.Script != nil { // it can raise such an error after it has written
		return "this script or other commands in its pipeline may have had an effect"
	}
	return "this command had no effect, but others in its pipeline may have"
}

// ServeBatch implements transport.Handler.
func (s *session) ServeBatch() (hasMore bool) {
	s.isBusy.Store(true)
	if s.blocked != nil {
		s.blocked.serve()
	}
	s.updateGrant()
	s.tokenCheck = tokenCheck{}
	s.isDebug = s.server.config.Log.IsDebug()
	s.batchStart = s.writeCount()
	s.isWritable = false
	s.outbox.uncertainBefore = s.pipeline.UncertainCount()
	for !hasMore {
		if s.presence.isKilled.Load() {
			s.conn.CloseAfterReplies()
		}
		args, err := s.stream.Next()
		if err != nil {
			s.rejectInput(err)
		} else if args != nil {
			s.handle(args)
		} else {
			break
		}
		hasMore = s.pipeline.Replies.IsFull() || s.blocked != nil
	}
	s.completeCalls(s.blocked != nil)
	s.watchGrant()
	if s.request == nil {
		s.publish()
	}
	s.conn.SetLargeBatches(s.pipeline.WantsLargeBatches)
	return hasMore
}

// RepliesSent implements transport.Handler.
func (s *session) RepliesSent() {
	s.pipeline.EndBatch()
	s.isBusy.Store(false)
	if s.tracker != nil {
		s.tracker.noteRepliesSent()
	}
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
		reply = s.tooLong(refusal.Err)
	}
	s.rejectUnseen(name, reply)
}

// rejectUnseen is reject for a command whose arguments were refused.
func (s *session) rejectUnseen(name string, reply resp.Reply) {
	if cmd, found := command.Find([]byte(name)); found && cmd.Has(command.Watches) { // its handler never sees it
		s.transaction.isUnguarded = true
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
	s.calls = append(s.calls, &call{Reply: reply, name: name, database: s.client.Database})
}

// handle validates a command, and then queues or starts it.
func (s *session) handle(args [][]byte) {
	if err := s.checkSizes(args); err != nil {
		s.rejectUnseen(knownName(args[0]), s.tooLong(err))
		return
	}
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
	if s.mayAbandon(cmd) {
		s.conn.CloseAfterReplies()
		return
	}
	s.presence.noteCommand(cmd)
	s.sentinel.noteCommand(cmd)
	if cmd.Has(command.Selects) && !s.transaction.isOpen() { // it may be rejected before its handler runs
		s.client.BeginSelect(args)
	}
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
	if s.tracker != nil {
		if pushes := s.tracker.noteCommand(cmd, args); pushes != nil {
			s.calls = append(s.calls, &call{pushes: pushes})
			if cmd.Has(command.RunsQueue) { // the client may also cache the reads of the block
				defer func() { s.calls = append(s.calls, &call{pushes: pushes}) }()
			}
		}
	}
	if s.transaction.isOpen() && !cmd.Immediate {
		if err := s.transaction.enqueue(cmd, args); err != nil {
			s.reject(cmd.Name, errreply.ForRead(err))
		} else {
			s.calls = append(s.calls, &call{Reply: queued, isQueued: true})
		}
		return
	}
	if cmd.Has(command.RunsQueue) && s.transaction.mayIgnoreFailure() {
		defer s.guardExec()()
	}
	if s.client.Grant.IsStored() && !s.mayReadLocally(cmd) && s.needsMajority(cmd) {
		if err := s.confirmToken(); err != nil {
			s.rejectUnconfirmed(cmd, args, err)
			return
		}
	}
	if cmd.Barrier && !(cmd.Has(command.RunsQueue) && s.transaction.canDefer()) {
		s.completeCalls(true)
		s.sendEarly(0)
		if s.pipeline.IsStopped() {
			return
		}
	}
	if !s.database.replyFromCache(cmd, args) {
		if c := s.start(cmd, args); s.blocked == nil {
			s.calls = append(s.calls, c)
		}
	}
	s.client.HasRunCommand = true
}

func (s *session) newCall(cmd *command.Command, args [][]byte) call {
	started := pipeline.Call{Command: cmd, Args: args}
	return call{Call: started, name: cmd.Name, view: s.view, database: s.client.Database}
}

// start starts a command. The reply of a key command is available after the database has run.
func (s *session) start(cmd *command.Command, args [][]byte) *call {
	if cmd.Has(command.RunsQueue) {
		defer s.showToMonitors(cmd, args) // after the commands that it executes
	} else {
		s.showToMonitors(cmd, args)
	}

	c := s.unusedCalls.Get()
	*c = s.newCall(cmd, args)
	if cmd.AccessesKeys() {
		if err := s.useDatabase(); err != nil {
			c.Reply = errreply.ForRead(err)
			return c
		}
	}
	switch {
	case cmd.AccessesKeys() && !cmd.Has(command.VisitsAllKeys):
		s.database.Start(c)
	case cmd.Publish != nil:
		s.database.Publish(c)
	case cmd.Handle != nil:
		s.runHandler(c)
	default:
		c.Reply = s.pipeline.Replies.ReserveKeyless(cmd.Keyless(args, s.view.executor.Clock.Wall()))
	}
	return c
}

// runHandler runs the Handle function of a command. Other commands need no clock here, because their stages are
// timed.
func (s *session) runHandler(c *call) {
	if c.Command.Has(command.Waits) {
		s.server.blocked.Add(1)
		defer s.server.blocked.Add(-1)
		defer s.presence.noteBlocked()()
	}
	started := time.Now()
	s.handling = c
	c.Reply = c.Command.Handle(&s.env, c.Args)
	s.handling = nil
	s.tokenCheck.expire()
	c.Trace.Took = time.Since(started)
	if isTimed(c.Command) {
		c.Trace.Ran = c.Trace.Took
	}
	switch {
	case c.Command.Immediate: // EXEC has charged its replies, and the others are tiny
	case c.Command.Flags&command.Write != 0:
		c.Reply = s.pipeline.Replies.ChargeReply(c.Reply)
	default:
		c.Reply = s.pipeline.Replies.ReserveKeyless(c.Reply)
	}
}

// completeCalls runs the pending commands and queues their replies. isFollowed is set if another command
// of the batch comes after them.
func (s *session) completeCalls(isFollowed bool) {
	s.database.Run()
	s.outbox.scriptBytes.Store(0)
	// go-redis resends a whole pipeline if its first reply is retryable (pipelineReadCmds in redis.go).
	// That is safe only if no command of the pipeline has written or is still to come.
	isRetrySafe := !isFollowed && s.delivered == 0 && s.writeCount() == s.batchStart
	if isRetrySafe && errreply.IsRetryable(s.firstReply()) {
		s.stream.AwaitPendingInput()
	}
	s.deliverUpTo(len(s.calls), isRetrySafe && !s.stream.HasPendingInput())
	s.delivered = 0
	s.calls = s.calls[:0]
	if cap(s.calls) > maxKeptCalls {
		s.calls = nil
	}
}

// firstReply returns the reply to the first pending command, or zero if there is none.
func (s *session) firstReply() resp.Reply {
	for _, c := range s.calls {
		if c.pushes == nil {
			return c.result()
		}
	}
	return resp.Reply{}
}

// deliverUpTo queues the replies of the calls before position, which must have run, and frees those calls.
func (s *session) deliverUpTo(position int, isRetrySafe bool) {
	for ; s.delivered < position; s.delivered++ {
		c := s.calls[s.delivered]
		s.calls[s.delivered] = nil
		if c.pushes != nil {
			for _, message := range c.pushes {
				s.conn.Reply(message)
			}
			continue
		}
		reply := c.result()
		s.closeIfNotReady(reply)
		if !isRetrySafe {
			reply = errreply.NotRetryable(reply, c.retryHazard())
		}
		s.deliver(c, reply)
		if c.isReusable {
			s.unusedCalls.Put(c)
		}
	}
	s.unusedCalls.Rest()
	s.flushTally()
}

// sendEarly sends the replies of the calls before position in the middle of a batch, if they are large. If the
// client disconnects or loses its permissions meanwhile, it stops the pipeline and closes the connection.
func (s *session) sendEarly(position int) {
	if !s.pipeline.Replies.IsBackedUp() {
		return
	}
	s.deliverUpTo(position, false)
	started := time.Now()
	err := s.stream.Flush()
	s.pipeline.Replies.Release()
	s.pipeline.EndWait(time.Since(started))
	// A client could otherwise keep its permissions for long by reading slowly.
	s.tokenCheck.expire()
	switch grant := s.server.grantOf(s.token); {
	case err != nil || s.presence.isKilled.Load():
		err = clientconn.ErrAbandoned
	case grant.Role < s.client.Grant.Role || grant.Prefix != s.client.Grant.Prefix:
		err = errRevoked
	default:
		return
	}
	s.conn.CloseAfterReplies()
	s.pipeline.Stop(err)
}

// deliver queues a reply unless CLIENT REPLY suppresses it. The zero Reply is never sent.
func (s *session) deliver(c *call, reply resp.Reply) {
	s.account(c, reply)
	if reply.Kind == resp.Error || reply.Kind == resp.Array {
		reply = s.adaptErrors(c, reply)
	}
	switch {
	case reply.Kind == 0:
	case s.request != nil:
		s.request.addResult(c)
	case reply.Kind == resp.Push: // the confirmation of a subscription is never suppressed
		s.client.SkipNext = false
		s.conn.Reply(reply)
	case s.client.Muted, s.client.SkipNext:
		s.client.SkipNext = false
	default:
		s.conn.Reply(reply)
	}
}
