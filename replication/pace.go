package replication

import (
	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/request"
)

const (
	// MinLag is the shortest delay with which a reply lags behind the majority, see Pace.
	MinLag = request.MinLag
	// PingInterval is the pause between two calls of Coordinator.Ping.
	PingInterval = request.PingInterval
	// Peers reports the progress of a message to Transfers if it has LargeMessage bytes and has taken SlowTransfer.
	LargeMessage = kv.LargeMessage
	SlowTransfer = kv.SlowTransfer
)

// Pace describes how a member keeps up with the majority.
type Pace = request.Pace

// Transfers tracks the slow transfers of large messages, so that timeouts can tell them from silence.
type Transfers = kv.Transfers
