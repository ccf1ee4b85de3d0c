package redis

import (
	"context"
	"time"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/resp"
)

// scripts implements command.Scripts for one session.
type scripts struct{ session *session }

// Script implements command.Scripts.
func (r scripts) Script(args [][]byte) resp.Reply { return r.session.server.scripts.Script(args) }

// Plan implements command.Scripts. It finds the key of the script before the executor sees the command,
// so that the script is ordered like any other command on that key.
func (r scripts) Plan(args [][]byte) command.Plan {
	s := r.session
	call, problem := s.server.scripts.Parse(args)
	if call == nil {
		return command.Plan{Reply: problem}
	}
	if reply, isDone := call.Bind(context.Background(), s.executor.MaxValue, s.executor.Clock.Wall()); isDone {
		return command.Plan{Reply: s.executor.ChargeReply(reply)}
	}
	run := func(entry *command.Entry, _ [][]byte, now time.Time) resp.Reply {
		return call.Run(context.Background(), entry, now)
	}
	return command.ScriptPlan(run, call.ReadOnly, call.Key)
}
