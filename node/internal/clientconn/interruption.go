package clientconn

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/replication"
)

const (
	// heartbeatInterval is how often a running process proves to itself that it is running. A gap of
	// minPause counts as a pause.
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

// ErrAbandoned rejects a write that a client may have given up on and repeated elsewhere.
var ErrAbandoned = errkind.Errorf(replication.ErrNotReady,
	"This node was paused or unreachable, and the client has closed its side of the connection since. Nothing was written. Retry the write.")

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
		next.number, next.acceptedBefore = next.number+1, now.Add(backlogTime)
		i.latest.Store(&next)
	}
	i.heartbeat.Store(&now) // last, so that no reader sees the heartbeat without the interruption
}

// recordOutage records an outage that has lasted so long. Connections that are accepted during an outage
// come from clients that can reach this node.
func (i *Interruptions) recordOutage(now time.Time, lasted time.Duration, isNew bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	next := i.extended(now, lasted)
	if isNew {
		next.number, next.acceptedBefore = next.number+1, later(next.acceptedBefore, now)
	}
	i.latest.Store(&next)
}

// extended returns the latest interruption, extended to cover one that has lasted so long until now.
func (i *Interruptions) extended(now time.Time, lasted time.Duration) (next interruption) {
	if latest := i.latest.Load(); latest != nil {
		next = *latest
	}
	next.until = later(next.until, now.Add(min(lasted, maxRetransmitDelay)+backlogTime))
	return next
}

// affecting returns the number of the interruption that affects a connection now, or 0.
func (i *Interruptions) affecting(accepted, now time.Time) uint64 {
	if last := i.heartbeat.Load(); last != nil && elapsed(*last, now) >= minPause {
		i.beat(now) // after a pause, a request can run before Watch does
	}
	if latest := i.latest.Load(); latest != nil && accepted.Before(latest.acceptedBefore) && now.Before(latest.until) {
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

// CheckAbandoned returns ErrAbandoned if a write on c must not start. c may be nil. At other times than
// after an interruption it accepts a client that has closed its side, which may be waiting for the reply.
func (c *Tracked) CheckAbandoned() error {
	if c == nil {
		return nil
	}
	number := c.limiter.Interruptions.affecting(c.accepted, time.Now())
	if number == 0 {
		return nil
	}
	if c.checkedFor.Swap(number) != number && !hasHungUp(c.Conn) {
		time.Sleep(hangUpDelay)
	}
	if hasHungUp(c.Conn) {
		return ErrAbandoned
	}
	return nil
}

// CheckAbandoned returns ErrAbandoned if the client has disconnected after an interruption, see
// [Interruptions]. Call it immediately before a write starts. It may block briefly.
func (c *Conn) CheckAbandoned() error { return c.tracked.CheckAbandoned() }
