package redis

import (
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/internal/executor"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/replication"
)

// This file serves the commands that need the result of one step before they can choose the next.

// move executes a plan that has Move, after all earlier commands. Both keys are validated first, so that a
// destination outside the token's scope is rejected while the source is intact.
func (s *session) move(plan *command.Plan) (reply resp.Reply) {
	keys, problem := s.resolveKeys(plan)
	if keys == nil {
		return problem
	}
	s.executor.Run()
	m := mover{session: s}
	if check := s.server.config.CheckSpace; check != nil {
		m.noSpace = check(keys[1])
	}
	s.withoutSizeLimit(func() { reply = plan.Move(m) })
	return reply
}

// mover implements command.Mover.
type mover struct {
	*session
	noSpace error
}

// CheckWrite implements command.Mover.
func (m mover) CheckWrite(hasTTL bool) error {
	if _, isTimeKnown := m.server.config.Now(); hasTTL && !isTimeKnown {
		return replication.ErrTimeless
	}
	return m.noSpace
}

// Update implements command.Mover.
func (m mover) Update(name []byte, size int, apply command.ApplyFunc) (reply resp.Reply, mayHaveWritten bool) {
	before := m.writeCount()
	m.addStep(executor.Update, name, executor.Step{Apply: apply, Reply: &reply, Grows: int64(size)})
	m.executor.Run()
	return reply, m.writeCount() != before
}

// Restore implements command.Mover.
func (m mover) Restore(name []byte, size int, apply command.ApplyFunc) resp.Reply {
	checkAbandoned := m.executor.BeforeWrite
	defer func() { m.executor.BeforeWrite = checkAbandoned }()
	m.executor.BeforeWrite = func() error { return nil }
	reply, _ := m.Update(name, size, apply)
	return reply
}

// ReadEach implements command.Session.
func (s *session) ReadEach(names [][]byte, apply command.ApplyFunc) []resp.Reply {
	replies := make([]resp.Reply, len(names))
	for i, name := range names {
		if s.addStep(executor.Read, name, executor.Step{Apply: apply, Reply: &replies[i]}); s.executor.IsBatchFull() {
			s.executor.Run()
		}
	}
	s.executor.Run()
	return replies
}

// addStep passes a step without arguments to the executor.
func (s *session) addStep(kind executor.Kind, name []byte, step executor.Step) {
	key, err := s.database().Key(name)
	if err != nil {
		*step.Reply = errreply.ForRead(err)
		return
	}
	step.Args = [][]byte{nil, name}
	s.executor.Begin(kind, key)
	s.executor.Add(key, step)
}

// stepOf returns the step for a command, with the hints from which the executor estimates its memory.
func stepOf(cmd *command.Command, apply command.ApplyFunc, args [][]byte, reply *resp.Reply) executor.Step {
	step := executor.Step{Apply: apply, Args: args, Reply: reply, Decodes: cmd.Decodes(), IsLookup: cmd.Flags&command.Fast != 0}
	if cmd.Grows != nil {
		step.Grows = cmd.Grows(args)
	}
	return step
}
