package coordinator

import (
	"context"
	"time"

	"github.com/protocol7/snakes/replication/internal/request"
)

// Pace returns how a member keeps up with the majority.
func (c *Coordinator) Pace(id string) request.Pace { return c.sender.Pace(id) }

// Latency returns the recent average round trip to a peer, or 0 if it is unknown.
func (c *Coordinator) Latency(id string) time.Duration { return c.sender.Latency(id) }

// SetAwaited sets the members that writes wait for even if they are lagging. ids must not be modified afterwards.
func (c *Coordinator) SetAwaited(ids []string) { c.sender.SetAwaited(ids) }

// IsHeldUp reports whether a live member does not keep up while a majority writes quickly.
func (c *Coordinator) IsHeldUp() bool { return c.sender.IsHeldUp() }

// IsIsolated reports whether this node has lacked a live majority for so long that it should release its clients.
func (c *Coordinator) IsIsolated() bool { return c.replica.Members.View().IsIsolated() }

// IsTransferring reports whether a large message, which may be the next head, is delaying the members.
func (c *Coordinator) IsTransferring() bool { return c.sender.IsTransferring() }

// Ping starts to measure the pace of all members, see request.Sender.Ping. It does not block.
func (c *Coordinator) Ping() {
	if c.enter() == nil {
		defer c.leave()
		c.sender.Ping()
	}
}

// CheckLagging reports whether a member is lagging. It may measure that for a few seconds, or until ctx is done.
func (c *Coordinator) CheckLagging(ctx context.Context, id string) bool {
	if c.enter() != nil {
		return false
	}
	defer c.leave()
	return c.sender.CheckLagging(ctx, id)
}
