package replication

import (
	"context"

	"github.com/protocol7/snakes/replication/internal/kv"
)

// RequestTimeout is how long after StartRequest or NextStep a write may get its version.
const RequestTimeout = kv.RequestTimeout

// ErrDeadline is the Err of a *QuorumError for a write that did not get a version within RequestTimeout.
var ErrDeadline = kv.ErrDeadline

// Client is the connection that a request arrived on.
type Client = kv.Client

// StartRequest returns the context for a write that has just been read from client. All calls to a
// Coordinator with this context share one deadline. The error is that of client.CheckAbandoned.
func StartRequest(ctx context.Context, client Client) (context.Context, error) {
	return kv.StartRequest(ctx, client)
}

// NextStep returns the context for the next step of a request that may take longer than RequestTimeout,
// such as a batch. It fails like StartRequest if the client has abandoned the request.
func NextStep(ctx context.Context) (context.Context, error) { return kv.NextStep(ctx) }

// HasClientLeft reports whether the request of ctx has a client that has closed its side of the connection.
// Such a request may continue in steps, but waiting must not renew its deadline.
func HasClientLeft(ctx context.Context) bool { return kv.HasClientLeft(ctx) }
