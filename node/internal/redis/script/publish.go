package script

import (
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
)

// PublishFunc returns the reply to a PUBLISH in a script, without sending the message. total is the
// size of all messages of the run, including m. Every run must get the same reply for a message.
type PublishFunc func(m pubsub.Message, total int64) resp.Reply

// publish records a message, which the caller sends once the script has been committed.
func (s *session) publish(m pubsub.Message) resp.Reply {
	if s.ReadOnly {
		return resp.Errorf("ERR Write commands are not allowed from read-only scripts.")
	}
	reply := s.Publish(m, s.messageBytes+m.Size())
	if reply.Kind != resp.Error {
		s.messages = append(s.messages, m)
		s.messageBytes += m.Size()
	}
	return reply
}
