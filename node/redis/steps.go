package redis

import (
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/errreply"
	"github.com/protocol7/snakes/node/redis/internal/executor"
	"github.com/protocol7/snakes/node/redis/resp"
)

// ReadEach implements command.Session.
func (s *session) ReadEach(names [][]byte, apply command.ApplyFunc) []resp.Reply {
	replies := make([]resp.Reply, len(names))
	for i, name := range names {
		s.addStep(executor.Read, name, executor.Step{Apply: apply, Reply: &replies[i]})
		if s.executor.IsBatchFull() {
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
	step := executor.Step{
		Apply:    apply,
		Args:     args,
		Reply:    reply,
		Decodes:  cmd.Has(command.Decodes),
		IsLookup: cmd.Flags&command.Fast != 0,
	}
	step.HasShortReply = cmd.Has(command.ShortReply)
	if cmd.Grows != nil {
		step.Grows = cmd.Grows(args)
	}
	return step
}
