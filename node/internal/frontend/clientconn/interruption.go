package clientconn

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication"
)

const (
	// heartbeatInterval is how often Watch records that the process is running. A gap of minPause
	// between two heartbeats counts as a pause.
	heartbeatInterval = 200 * time.Millisecond
	minPause          = time.Second
	// backlogTime is how long after a pause accepted connections may still date from the pause, because
	// the kernel has queued them.
	backlogTime = time.Second
	// outageDetection is how long an outage may have lasted when the node notices it.
	outageDetection = 5 * time.Second
	// maxRetransmitDelay is TCP_RTO_MAX. A client's kernel doubles the delay between retransmissions up to
	// this limit, so old data can arrive as long after an interruption as the interruption has lasted.
	maxRetransmitDelay = 2 * time.Minute
	// hangUpDelay is how long after retransmitted data the client's FIN may arrive. It follows one round
	// trip later.
	hangUpDelay = 100 * time.Millisecond
)

// ErrAbandoned rejects a write that the client may have retried on another node.
var ErrAbandoned = errkind.Errorf(replication.ErrNotReady,
	"This node was busy, paused or unreachable, and the client has since closed its side of the connection. "+
		"The write was discarded. Retry it.")

// Interruptions detects when this process was paused or lost its majority. Clients time out during such
// an interruption, disconnect and repeat their writes on another node, while the first copy waits in a
// socket buffer. Executing that copy afterwards would overwrite newer values.
//
// The zero value detects nothing until Watch runs. It is safe for concurrent use.
type Interruptions struct {
	heartbeat atomic.Pointer[time.Time]    // nil unless Watch is running
	latest    atomic.Pointer[interruption] // nil until the first one
	mu        sync.Mutex                   // serializes changes of both
}

// interruption describes which connections may carry abandoned writes. It is immutable.
type interruption struct {
	number         uint64    // counts interruptions from 1
	acceptedBefore time.Time // later connections are not affected
	until          time.Time // when the last abandoned write can arrive
}

// Watch detects interruptions until ctx is done. hasMajority reports whether a majority of the members
// is reachable. A node that has never had one, such as a starting node, has no outage.
func (i *Interruptions) Watch(ctx context.Context, hasMajority func() bool) {
	started := time.Now()
	i.heartbeat.Store(&started)
	defer i.stop()
	ticker := time.NewTicker(heartbeatInterval)
	defer ticker.Stop()
	var lastMajority time.Time
	isOutage := false
	for {
		now := time.Now()
		i.beat(now)
		if hasMajority() {
			lastMajority = now
			isOutage = false
		} else if !lastMajority.IsZero() {
			i.recordOutage(now, now.Sub(lastMajority)+outageDetection, !isOutage)
			isOutage = true
		}
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
	}
}

func (i *Interruptions) stop() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.heartbeat.Store(nil)
}

// beat records that the process is running, and the pause that has preceded now, if any.
func (i *Interruptions) beat(now time.Time) {
	i.mu.Lock()
	defer i.mu.Unlock()
	last := i.heartbeat.Load()
	if last == nil || now.Before(*last) {
		return
	}
	if pause := elapsed(*last, now); pause >= minPause {
		next := i.extended(now, pause)
		next.number++
		next.acceptedBefore = now.Add(backlogTime)
		i.latest.Store(&next)
	}
	i.heartbeat.Store(&now) // last, so that no reader sees the heartbeat without the interruption
}

// recordOutage records an outage of the given duration. Connections that are accepted during an outage
// come from clients that can reach this node.
func (i *Interruptions) recordOutage(now time.Time, lasted time.Duration, isNew bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	next := i.extended(now, lasted)
	if isNew {
		next.number++
		next.acceptedBefore = later(next.acceptedBefore, now)
	}
	i.latest.Store(&next)
}

// extended returns the latest interruption, extended to cover one of the given duration that ends now.
func (i *Interruptions) extended(now time.Time, lasted time.Duration) (next interruption) {
	if latest := i.latest.Load(); latest != nil {
		next = *latest
	}
	next.until = later(next.until, now.Add(min(lasted, maxRetransmitDelay)+backlogTime))
	return next
}

// affecting returns the number of the interruption that affects a request, or 0. accepted is when its
// connection was accepted. A long request stays affected until it finishes.
func (i *Interruptions) affecting(accepted, received, now time.Time) uint64 {
	if last := i.heartbeat.Load(); last != nil && elapsed(*last, now) >= minPause {
		i.beat(now) // after a pause, a request can run before Watch does
	}
	latest := i.latest.Load()
	if latest != nil && accepted.Before(latest.acceptedBefore) && received.Before(latest.until) {
		return latest.number
	}
	return 0
}

// elapsed returns the time between two readings by whichever clock has advanced more. The monotonic clock
// stands still while a machine is suspended.
func elapsed(from, to time.Time) time.Duration {
	return max(to.Sub(from), to.Round(0).Sub(from.Round(0)))
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// CheckAbandoned implements [replication.Client]. It returns ErrAbandoned if the client has closed its
// side of the connection, and an interruption affects the request that was received at the given time. In
// normal operation it accepts such a client, which may still be waiting for the reply. c may be nil.
func (c *Tracked) CheckAbandoned(received time.Time) error {
	if c == nil {
		return nil
	}
	number := c.limiter.Interruptions.affecting(c.accepted, received, time.Now())
	if number == 0 {
		return nil
	}
	c.hangUp.mu.Lock() // the concurrent operations of a batch all wait for the first check
	defer c.hangUp.mu.Unlock()
	if c.hangUp.awaitedFor != number && !c.limiter.HasHungUp(c.Conn) {
		time.Sleep(hangUpDelay)
	}
	c.hangUp.awaitedFor = number
	if c.limiter.HasHungUp(c.Conn) {
		return ErrAbandoned
	}
	return nil
}

// HasHungUp implements [replication.Client]. c may be nil.
func (c *Tracked) HasHungUp() bool { return c != nil && c.limiter.HasHungUp(c.Conn) }

// hangUpWait makes a connection wait for hangUpDelay only once per interruption.
type hangUpWait struct {
	mu         sync.Mutex // guards awaitedFor
	awaitedFor uint64     // the number of the last such interruption
}

// CheckAbandoned implements [replication.Client], see [Tracked.CheckAbandoned].
func (c *Conn) CheckAbandoned(received time.Time) error { return c.tracked.CheckAbandoned(received) }
