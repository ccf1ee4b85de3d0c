package keyevents

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/sleep"
)

const (
	// maxLag is how long after an acknowledged write a node that lacks it keeps its subscribers.
	maxLag = 4500 * time.Millisecond
	// checkInterval is the pause between two checks, and minCheckInterval the pause while events wait for one.
	checkInterval    = 500 * time.Millisecond
	minCheckInterval = 50 * time.Millisecond
	// maxHeldBytes limits the events that wait for a check.
	maxHeldBytes = 8 << 20
)

// heldEvents is the queue of the events that need a check, and of those that follow them.
type heldEvents struct {
	mu     sync.Mutex // guards the fields below, and orders deliveries
	events []heldEvent
	bytes  int64
	checks uint64 // the number of checks that have started
}

type heldEvent struct {
	pubsub.Message
	awaits uint64 // the number of the first check that can confirm it, or 0
}

// deliver delivers an event after all earlier ones. An unconfirmed event is true only if this node has
// missed no write, so it waits for the next check.
func (n *Notifier) deliver(scope, channel, payload string, isUnconfirmed bool) {
	e := heldEvent{Scope: scope, Channel: channel, Payload: []byte(payload)}
	h := &n.held
	h.mu.Lock()
	defer h.mu.Unlock()
	if isUnconfirmed {
		e.awaits = h.checks + 1
		select {
		case n.wake <- struct{}{}:
		default:
		}
	} else if len(h.events) == 0 {
		n.cfg.Hub.DeliverLocal(e.Message)
		return
	}
	h.events = append(h.events, e)
	h.bytes += e.Size()
	if h.bytes > maxHeldBytes {
		n.disconnect()
	}
}

// Missed implements replication.Observer.
func (n *Notifier) Missed() {
	n.held.mu.Lock()
	defer n.held.mu.Unlock()
	n.disconnect()
}

// disconnect closes the subscribers of notifications and changes, and drops the held events. It reads no
// record, because the disk may hang. The caller holds n.held.mu.
func (n *Notifier) disconnect() {
	for scope := range n.setting.Load().scopes {
		n.cfg.Hub.CloseMatching(scope, pubsub.KeyspacePrefix, pubsub.Behind)
	}
	n.cfg.Hub.CloseMatching(TrackingScope, "", pubsub.Behind)
	n.cfg.Hub.CloseMatching(BroadcastScope, "", pubsub.Behind)
	n.held.events = nil
	n.held.bytes = 0
}

// Run checks that this node receives all writes while it has subscribers of notifications, until ctx is done.
// awaitObserved is replication.Coordinator.AwaitObserved.
func (n *Notifier) Run(ctx context.Context, awaitObserved func(context.Context) error) {
	for previous := time.Now(); sleep.For(ctx, minCheckInterval) == nil; {
		select {
		case <-ctx.Done():
			return
		case <-n.wake:
		case <-time.After(checkInterval - minCheckInterval):
		}
		started := time.Now()
		if !n.check(ctx, previous.Add(maxLag), awaitObserved) && ctx.Err() == nil {
			n.Missed()
			started = time.Now()
		}
		previous = started
	}
}

// check waits for the acknowledged writes and delivers the events that they confirm. It reports whether
// the writes have arrived by the deadline.
func (n *Notifier) check(ctx context.Context, deadline time.Time, awaitObserved func(context.Context) error) bool {
	n.held.mu.Lock()
	n.held.checks++
	number := n.held.checks
	isIdle := len(n.held.events) == 0 && !n.isTracking() && !n.cfg.Hub.HasKeyspaceSubscribers()
	n.held.mu.Unlock()
	if isIdle {
		return true
	}
	inTime, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	if awaitObserved(inTime) == nil {
		n.release(number)
		return true
	}
	// The setting may be among the missing writes. After an error, the cached one applies.
	briefly, cancel := context.WithTimeout(ctx, checkInterval)
	defer cancel()
	_ = n.Refresh(briefly)
	return false
}

// release delivers the held events up to the first one that needs a later check.
func (n *Notifier) release(check uint64) {
	h := &n.held
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(h.events) > 0 && h.events[0].awaits <= check {
		n.cfg.Hub.DeliverLocal(h.events[0].Message)
		h.bytes -= h.events[0].Size()
		h.events = h.events[1:]
	}
	h.events = slices.Concat(h.events) // frees the delivered events
}
