package redis

import (
	"fmt"

	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/keyspace"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// MaxValue implements command.Session.
func (s *session) MaxValue() int64 {
	config := &s.server.config
	if config.LargestValue > config.MaxValue {
		return config.Databases.Engine.MaxValue()
	}
	return config.MaxValue
}

// checkSizes returns an error if an argument exceeds the current limit. The transport applies only the highest
// possible limit.
func (s *session) checkSizes(args [][]byte) error {
	usual := max(s.server.config.MaxValue, keyspace.MaxName)
	for i, arg := range args {
		if size := int64(len(arg)); size > usual && size > s.MaxValue() && (i < 2 || !s.mayNameMembers(args[0])) {
			return fmt.Errorf("%w: an argument has %d bytes", resp.ErrTooLong, size)
		}
	}
	return nil
}

// mayNameMembers reports whether the arguments after a command's key may be members that were stored under a higher
// limit, as when a worker acknowledges a job with LREM. The transaction checks what it stores.
func (s *session) mayNameMembers(name []byte) bool {
	cmd, found := command.Find(name)
	if !found {
		return false
	}
	readsMembers := cmd.Has(command.Decodes) && cmd.Flags&command.ReadOnly != 0
	return readsMembers || cmd.Has(command.Removes) || cmd.Has(command.RunsScript)
}

// tooLong returns the reply to a command with an argument that is too long.
func (s *session) tooLong(err error) resp.Reply {
	return resp.Errorf("%s %v; keys are limited to %d bytes, and values to %d by --max-value",
		command.CodeTooLarge, err, keyspace.MaxName, s.MaxValue())
}
