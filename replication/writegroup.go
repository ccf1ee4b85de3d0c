package replication

import (
	"context"

	"github.com/protocol7/snakes/replication/internal/coordinator"
)

// WriteGroup lets the plain writes of concurrent requests, such as the operations of a batch, share one round.
type WriteGroup = coordinator.WriteGroup

// NewWriteGroup returns a group with the given number of members, and the context for their requests. Each member
// must call Leave when its request has finished.
func NewWriteGroup(ctx context.Context, members int) (context.Context, *WriteGroup) {
	return coordinator.NewWriteGroup(ctx, members)
}
