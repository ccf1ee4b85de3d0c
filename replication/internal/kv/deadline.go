package kv

import (
	"context"
	"errors"
	"time"
)

const (
	// DefaultTimeout is how long a request waits for the replicas that its consistency level needs.
	// This timeout and the next two are longer for large values, see TransferTime.
	DefaultTimeout = 5 * time.Second
	// DefaultSilence is how long the default level waits for an unresponsive replica, and the
	// timeout of a status exchange. The replica is then reported to Members as failed, unless this
	// node caused the delay (Peers.Silent).
	//
	// It is slightly below a second, so that a frozen or partitioned node delays no request at the
	// default level by more than a second.
	DefaultSilence = 950 * time.Millisecond
	// IsolationTime is how long a node must lack a live majority before its requests stop waiting for silent
	// members. Together with DefaultSilence, it is less than two seconds.
	IsolationTime = 850 * time.Millisecond
	// DefaultStragglerTimeout is how long a write continues on the replicas that its reply did not
	// wait for. Replicas that miss the write catch up through anti-entropy.
	DefaultStragglerTimeout = 10 * time.Second
	// RequestTimeout is the time from reading a client's write to its Deadline. It allows one second
	// for admission and DefaultTimeout for the replicas.
	RequestTimeout = DefaultTimeout + time.Second
)

// TransferTime returns the extra time that a call gets for transferring values of the given total size. The
// first MiB is free, and the rest counts at 8 MiB/s, which busy disks and networks still reach.
func TransferTime(bytes int) time.Duration {
	return time.Duration(max(0, bytes-1<<20)) * time.Second / (8 << 20)
}

// InFlightWindow is how long a promise can matter. A proposer sends nothing after its timeout, and a plain
// write that it did not see is not acknowledged after its own timeout. Large values take longer, see
// SyncState.mayBreakPromise in package replica.
const InFlightWindow = DefaultTimeout + time.Second

// ErrDeadline is the Err of a *QuorumError for a write whose Deadline has passed.
var ErrDeadline = errors.New("the deadline of the request has passed")

// Deadline is the time after which a client's write must not get a version.
//
// The version fixes the position of a write among all writes of its key. A coordinator therefore
// chooses the version first and checks the deadline afterwards. If the process is paused before the
// check, the write is rejected. If it is paused after the check, the write is ordered before
// everything that clients write during the pause, however late it reaches the replicas.
type Deadline struct {
	at time.Time
}

// Left returns the time until the deadline by the monotonic or the wall clock, whichever is less.
// The monotonic clock stands still while a machine is suspended.
func (d Deadline) Left() time.Duration {
	now := time.Now()
	return min(d.at.Sub(now), d.at.Round(0).Sub(now.Round(0)))
}

// HasPassed reports whether no time is left.
func (d Deadline) HasPassed() bool { return d.Left() <= 0 }

// Client is the connection that a request arrived on.
type Client interface {
	// CheckAbandoned returns an error if the client has abandoned the request that this node read at
	// the given time. It may block briefly, and must be safe for concurrent use.
	CheckAbandoned(received time.Time) error
	// HasHungUp reports whether the client has closed its side of the connection. It must be safe for
	// concurrent use.
	HasHungUp() bool
}

// requestContext is a context that carries the Deadline of a request.
type requestContext struct {
	context.Context
	client   Client // nil if the request did not come from a client
	received time.Time
	deadline Deadline // of the current step
}

type requestKey struct{}

// Value implements context.Context.
func (c *requestContext) Value(key any) any {
	if key == (requestKey{}) {
		return c
	}
	return c.Context.Value(key)
}

// StartRequest returns the context for a write that has just been read from client. All calls to a
// coordinator with this context share one Deadline. The error is that of client.CheckAbandoned.
//
// The clock is read before the client is checked, so a pause at any point is covered by either the
// check or the deadline.
func StartRequest(ctx context.Context, client Client) (context.Context, error) {
	now := time.Now()
	return startStep(ctx, client, now, now)
}

// NextStep returns the context for the next step of a request that may legitimately take longer than
// RequestTimeout, such as a flush or a restore. It is the only way to extend a Deadline, and fails like
// StartRequest if the client has abandoned the request. A request that has only waited must also ask
// HasClientLeft before it uses the new context.
func NextStep(ctx context.Context) (context.Context, error) {
	now := time.Now()
	if request, ok := ctx.Value(requestKey{}).(*requestContext); ok {
		return startStep(ctx, request.client, request.received, now)
	}
	return startStep(ctx, nil, now, now)
}

// HasClientLeft reports whether the request of ctx has a client that has closed its side of the connection.
func HasClientLeft(ctx context.Context) bool {
	request, ok := ctx.Value(requestKey{}).(*requestContext)
	return ok && request.client != nil && request.client.HasHungUp()
}

func startStep(ctx context.Context, client Client, received, now time.Time) (context.Context, error) {
	step := &requestContext{Context: ctx, client: client, received: received}
	step.deadline.at = now.Add(RequestTimeout)
	if client == nil {
		return step, nil
	}
	return step, client.CheckAbandoned(received)
}

// DeadlineOf returns the deadline of the request that ctx belongs to. Without such a request, as in
// background work, the deadline is counted from now.
func DeadlineOf(ctx context.Context) Deadline {
	if request, ok := ctx.Value(requestKey{}).(*requestContext); ok {
		return request.deadline
	}
	return Deadline{time.Now().Add(RequestTimeout)}
}

// Before reports whether d is earlier than other.
func (d Deadline) Before(other Deadline) bool { return d.at.Before(other.at) }

// EnsureDeadline returns ctx if it has a Deadline, and otherwise a context whose Deadline counts from now.
func EnsureDeadline(ctx context.Context) context.Context {
	if ctx.Value(requestKey{}) == nil {
		ctx, _ = NextStep(ctx) // cannot fail without a client
	}
	return ctx
}

// LimitDeadline returns a context whose Deadline is that of ctx, or left from now if that is earlier. It has no client.
func LimitDeadline(ctx context.Context, left time.Duration) context.Context {
	now := time.Now()
	step := &requestContext{Context: ctx, received: now, deadline: DeadlineOf(ctx)}
	if limit := (Deadline{now.Add(left)}); limit.Before(step.deadline) {
		step.deadline = limit
	}
	return step
}
