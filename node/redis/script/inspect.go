package script

import (
	"github.com/protocol7/snakes/node/redis/lua"
	"github.com/protocol7/snakes/node/redis/resp"
)

// repeatable returns the reply to a command that describes the node. A resumed script gets the reply
// of its first run instead, because it must repeat its choices.
func (s *session) repeatable(m *lua.Machine, args [][]byte, reply resp.Reply) resp.Reply {
	switch {
	case s.nonAtomic != nil && len(s.nonAtomic.recorded) > 0:
		return s.nonAtomic.replay(m, args)
	case s.nonAtomic == nil && s.atomic == nil && s.Rejection == "":
		s.record(m, args, reply)
	}
	return reply
}
