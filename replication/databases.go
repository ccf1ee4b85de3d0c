package replication

import (
	"context"
	"time"

	"github.com/protocol7/snakes/replication/internal/coordinator"
	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/replica"
)

// This file exports what the databases of a node need in addition to the Coordinator.

const (
	// HeadPrefix and a number form the key of the head of a database.
	HeadPrefix = kv.HeadPrefix
	// ZeroHeadKey is the key of the head of database 0.
	ZeroHeadKey = HeadPrefix + "0"
	// PagePrefix and the start of a client key form the start of the keys of its pages.
	PagePrefix = kv.PagePrefix
	// MinRenewalBytes is the size from which a write-back of an unchanged value is sent and logged without it.
	MinRenewalBytes = kv.MinRenewalBytes
)

// IsHeadKey reports whether key is that of the head of a database.
func IsHeadKey(key string) bool { return kv.IsHeadKey(key) }

// Series lets consecutive updates of a head share their prepare phase.
type Series = coordinator.Series

// HeadConfirmation is the result of Coordinator.ConfirmHead.
type HeadConfirmation = coordinator.HeadConfirmation

// ErrUnconfirmed means that Coordinator.ConfirmHead could not confirm the local records without repairing them.
var ErrUnconfirmed = coordinator.ErrUnconfirmed

// IsIndexVerified reports whether the digests show that this node has lost none of the writes that it has seen.
func (n *Node) IsIndexVerified() bool { return n.Syncer.HasMatchedMajority() }

// Instant is one reading of the cluster time.
type Instant = replica.Instant

// EnsureDeadline returns ctx if it belongs to a request, and otherwise a context whose RequestTimeout starts
// now.
func EnsureDeadline(ctx context.Context) context.Context { return kv.EnsureDeadline(ctx) }

// LimitDeadline returns a context with the deadline of ctx, or with one that is left from now if that is earlier.
func LimitDeadline(ctx context.Context, left time.Duration) context.Context {
	return kv.LimitDeadline(ctx, left)
}

// TimeLeft returns the time until the deadline of the request that ctx belongs to.
func TimeLeft(ctx context.Context) time.Duration { return kv.DeadlineOf(ctx).Left() }

// IsEarlier reports whether the request of a has an earlier deadline than that of b.
func IsEarlier(a, b context.Context) bool { return kv.DeadlineOf(a).Before(kv.DeadlineOf(b)) }
