package redis

import (
	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/token"
)

// inspector implements command.Inspector. It has no session, because scripts run on other goroutines.
type inspector struct {
	server *Server
	grant  token.Grant
}

// Node implements command.Inspector.
func (i inspector) Node() *command.Node { return &i.server.node }

// Stats implements command.Totals.
func (i inspector) Stats() command.Stats { return i.server.statsFor(i.grant) }

// Keyspace implements command.Totals.
func (i inspector) Keyspace() map[int]disk.Usage {
	return i.server.Metrics.Applications.Keyspace(i.grant)
}

// Count implements command.Channels for this node.
func (i inspector) Count(kind pubsub.Kind, channels [][]byte) ([]int, error) {
	return i.server.config.PubSub.CountEachLocal(i.grant.Prefix, kind, channels)
}

// List implements command.Channels for this node.
func (i inspector) List(kind pubsub.Kind, pattern []byte) ([]string, error) {
	return i.server.config.PubSub.ListLocal(i.grant.Prefix, kind, pattern)
}
