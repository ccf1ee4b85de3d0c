package redis

import (
	"time"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/node/redis/script"
	"github.com/protocol7/snakes/replication"
)

// scriptGrace is how long a script on several keys continues after its connection has started to drain.
const scriptGrace = 5 * time.Second

const (
	errScriptNeedsSetting = errreply.Error(command.CodeCrossSlot + " Keys in request don't hash to the same slot: " +
		"the script needs more than one key, and this database is atomic only on one." +
		command.AtomicAdvice + command.NonAtomicAdvice)
	errScriptInTransaction = errreply.Error(command.CodeCrossSlot + " Keys in request don't hash to the same slot: " +
		"inside MULTI, a script can use only one key." + command.AtomicAdvice)
	errGrantChanged = errreply.Error("NOPERM the script was stopped, because the permissions of its token have changed")
)

// HandleScriptQuery responds to a request that another node has sent through Config.ScriptPeers.
func (s *Server) HandleScriptQuery(request []byte) ([]byte, error) {
	return s.scripts.HandlePeer(request)
}

// scripts implements command.Scripts for one session.
type scripts struct{ *session }

// Script implements command.Scripts.
func (s scripts) Script(args [][]byte) resp.Reply {
	return s.server.scripts.Script(s.view.scriptContext, args)
}

// parse returns the call for EVAL or one of its variants, or nil and an error reply.
func (s scripts) parse(args [][]byte) (*script.Call, resp.Reply) {
	s.missingScripts.Advance(s.raw.Received.Load())
	call, problem := s.server.scripts.Parse(s.view.scriptContext, args, &s.missingScripts)
	if call != nil {
		call.Publish = s.outbox.checkScriptMessages()
		call.Inspector = inspector{nodeView{s.server}, s.client.Grant}
	}
	return call, problem
}

// Plan implements command.Scripts, for an ordinary database. It finds the key of the script before the executor
// sees the command, so that the script is ordered like any other command on that key.
func (s scripts) Plan(args [][]byte) command.Plan {
	call, problem := s.parse(args)
	if call == nil {
		return command.Plan{Reply: problem}
	}
	switch {
	case s.transaction.isOpen(): // A script must stay atomic with the commands around it.
		call.Rejection = errScriptInTransaction
	case !s.client.Grant.NonAtomic:
		call.Rejection = errScriptNeedsSetting
	default:
		call.Rejection = ""
	}
	plan := s.bind(call)
	if s.transaction.isOpen() && s.transaction.watch != nil && call.Key != nil {
		s.transaction.names = s.transaction.names.With(call.Key)
	}
	plan.Messages = committedMessages(call)
	return plan
}

// bind runs a script up to its first key, and returns the plan for the rest.
func (s scripts) bind(call *script.Call) command.Plan {
	reply, isDone := call.Bind(s.view.scriptContext, s.server.config.MaxValue, s.view.ordinary.Clock.Wall())
	switch {
	case isDone:
		return command.Plan{Reply: s.pipeline.Replies.ReserveKeyless(reply)}
	case call.Rejection != "":
		return s.atomicPlan(call)
	}
	// The script may turn out to use any key, so later commands have to wait for it.
	return command.Plan{ReadOnly: call.ReadOnly, Sequence: func(r command.Runner) resp.Reply { return s.run(r, call) }}
}

func (s scripts) atomicPlan(call *script.Call) command.Plan {
	ctx := s.view.scriptContext
	run := func(entry *command.Entry, _ [][]byte, now time.Time) resp.Reply {
		return call.Run(ctx, entry, now)
	}
	return command.ScriptPlan(run, call.ReadOnly, call.Key)
}

// run runs a script that may use several keys. It runs atomically on its first key until it needs another.
func (s scripts) run(r command.Runner, call *script.Call) resp.Reply {
	writesBefore := s.writeCount()
	if !call.IsSuspended() {
		// The reply is zero if the script was suspended and its changes so far have been stored.
		if reply := r.Run(s.atomicPlan(call)); reply.Kind != 0 {
			return reply
		}
	}
	s.ordinary.isInScript = true
	defer func() { s.ordinary.isInScript = false }()
	var drainingSince time.Time
	execute := func(cmd *command.Command, args [][]byte) (resp.Reply, bool) {
		if drainingSince.IsZero() && s.draining.Err() != nil {
			drainingSince = time.Now()
		}
		if !drainingSince.IsZero() && time.Since(drainingSince) > scriptGrace {
			return errreply.ForRead(replication.ErrClosed), true
		}
		if err := s.checkScriptMayContinue(cmd); err != nil {
			return errreply.ForRead(err), true
		}
		reply := s.pipeline.Replies.Consume(func() resp.Reply { return s.ordinary.execute(cmd, args) })
		// A write with an unknown outcome could still take effect after later calls, and a script that
		// ignored a failure of the cluster would report success for a part of its work.
		return reply, r.IsUncertain() || reply.IsFailure || errreply.IsRetryable(reply)
	}
	reply := call.RunNonAtomic(s.view.scriptContext, s.server.config.MaxValue, execute)
	if s.writeCount() != writesBefore {
		reply = errreply.NotRetryable(reply, "the script's earlier writes remain, and its last call failed")
	}
	return s.pipeline.Replies.ChargeReply(reply)
}

// checkScriptMayContinue returns why a script must stop before it calls cmd, or nil.
func (s scripts) checkScriptMayContinue(cmd *command.Command) error {
	old := s.client.Grant
	if grant := s.server.grantOf(s.token); grant.Role < old.Role || grant.Prefix != old.Prefix || !grant.NonAtomic {
		return errGrantChanged
	}
	if err := s.authorize(cmd.Role); err != nil {
		return err
	}
	// Every call is a step of the client's request, even a read. After a pause, a script whose client
	// has disconnected therefore stops.
	_, err := s.pipeline.BeginWrite()
	return err
}
