package keyevents

import (
	"sync"

	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/replication"
)

// TrackingScope is the scope in which each stored key is a channel, with an empty message for every
// change. No token has this scope, so only the server can subscribe.
const TrackingScope = replication.InternalPrefix + "tracking"

// StartTracking enables the messages in TrackingScope on this node, until every caller has called stop.
func (n *Notifier) StartTracking() (stop func()) {
	n.trackers.Add(1)
	return sync.OnceFunc(func() { n.trackers.Add(-1) })
}

func (n *Notifier) invalidate(key string) {
	if n.trackers.Load() > 0 {
		n.cfg.Hub.DeliverLocal(pubsub.Message{Scope: TrackingScope, Channel: key})
	}
}
