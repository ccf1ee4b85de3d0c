package replication

import (
	"context"

	"github.com/protocol7/snakes/replication/internal/coordinator"
)

// WriteGroup lets the writes of concurrent requests, such as the operations of a batch, share one round.
type WriteGroup = coordinator.WriteGroup

// NewWriteGroup returns a group with the given number of members, and the context for their requests. Each member
// must call Leave when its request has finished.
func NewWriteGroup(ctx context.Context, members int) (context.Context, *WriteGroup) {
	return coordinator.NewWriteGroup(ctx, members)
}

// StartWithGroup has start called together with the other writes of the group in ctx, and waits for that. start
// must not block. If no group holds writes, StartWithGroup does nothing and returns false.
func StartWithGroup(ctx context.Context, start func()) bool {
	return coordinator.StartWithGroup(ctx, start)
}
