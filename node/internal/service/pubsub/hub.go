package pubsub

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

// Limits on names, in bytes.
const (
	MaxChannel = 2048
	MaxPattern = 512
)

// Kind is the kind of a message or a subscription.
type Kind uint8

const (
	// Channel is a plain channel.
	Channel Kind = iota
	// Shard is a sharded channel. It is separate from the plain channel with the same name, and no
	// pattern matches it.
	Shard
	// Pattern is a subscription to all plain channels that match. No message has this kind.
	Pattern
)

// Message is a published message.
type Message struct {
	Kind           Kind
	Scope, Channel string
	Payload        []byte
}

// messageOverhead approximates the memory of a message apart from its texts.
const messageOverhead = 128

// Size returns the approximate memory usage of m.
func (m *Message) Size() int64 {
	return int64(len(m.Scope) + len(m.Channel) + len(m.Payload) + messageOverhead)
}

// View is the cluster as this node sees it. It must not be modified.
type View struct {
	// Rosters holds the node ids of the roster in force and of its proposed successors. It is empty
	// while this node is joining.
	Rosters [][]string
	// Peers are the ids of the other live nodes, including learners, except for the Replicas.
	Peers []string
	// Replicas are the ids of the other live nodes that never vote. They receive all messages, but no
	// publication or survey waits for them.
	Replicas []string
	// Suspension, if not nil, is why this node's cluster may exist only by mistake.
	Suspension error
}

// isMember reports whether a node is in any roster.
func (v *View) isMember(id string) bool {
	return slices.ContainsFunc(v.Rosters, func(roster []string) bool { return slices.Contains(roster, id) })
}

// isQuorum reports whether self and others together are a majority in every roster.
func (v *View) isQuorum(self string, others []string) bool {
	for _, roster := range v.Rosters {
		count := 0
		for _, id := range roster {
			if id == self || slices.Contains(others, id) {
				count++
			}
		}
		if 2*count <= len(roster) {
			return false
		}
	}
	return len(v.Rosters) > 0
}

// SendFunc sends a request to another node and returns the response. The request may arrive twice.
type SendFunc func(ctx context.Context, id string, request []byte) ([]byte, error)

// MatchFunc reports whether a channel matches a pattern, and subtracts the number of its steps from
// budget. If budget becomes negative, it may stop, and its result is meaningless.
type MatchFunc func(channel string, budget *int64) bool

// Monitor measures the other members. Its methods do not block, and are documented in package
// replication/internal/coordinator.
type Monitor interface {
	Ping()
	Pace(id string) replication.Pace
	IsIsolated() bool
}

// Config configures a Hub. All fields except IsNew and BeforeLease are required.
type Config struct {
	// Self is the id of this node, and Origin a random number, under which it starts to publish.
	Self   string
	Origin uint64
	// IsNew is true if no earlier process of this node has been in a cluster. The node then has
	// forgotten no acknowledgement, and counts for surveys immediately.
	IsNew bool
	// View returns the current view. After a response it must include the roster of the responder.
	View func() *View
	// SendBatch reaches [Hub.HandleBatch] on another node, and SendQuery [Hub.HandleQuery].
	SendBatch, SendQuery SendFunc
	// Monitor finds the members that publications do not wait for.
	Monitor Monitor
	// Compile compiles a glob pattern.
	Compile func(pattern string) MatchFunc
	// MaxPayload is the maximum size of a payload in bytes.
	MaxPayload int64
	// Memory is a limit in bytes that applies separately to subscriptions, to undelivered messages
	// and to publications in progress.
	Memory int64
	// BeforeLease runs before the node accepts its first subscriber, and again after it has closed
	// all of them. If it fails, so does the subscription.
	BeforeLease func(context.Context) error
	Log         hclog.Logger
}

// Hub is one node's part of pub/sub. It is safe for concurrent use.
type Hub struct {
	cfg     Config
	started time.Time
	ctx     context.Context // cancelled by Close
	cancel  context.CancelFunc
	running sync.WaitGroup // the goroutines of links and of the lease

	backlogBytes    atomic.Int64 // the memory of undelivered messages
	subscriberCount atomic.Int64 // len(subscribers)

	mu              sync.Mutex // guards the fields below and everything that they refer to
	origin          uint64     // of the messages that this node publishes
	number          uint64     // of this origin's last message
	publishedAt     time.Time  // when that message started
	publishingBytes int64      // the size of the publications in progress
	links           map[string]*link
	streams         map[uint64]*stream // by origin
	lease           *lease             // nil while the node runs no surveys
	subscribers     map[*Subscriber]struct{}
	scopes          map[string]*scope
	budgets         map[string]*matchBudget // by scope; they outlive its subscriptions
	stats           Stats
}

// Stats describes the activity of a Hub.
type Stats struct {
	Subscribers, Subscriptions int64
	// SubscriptionBytes and BacklogBytes are the memory of subscriptions and undelivered messages.
	SubscriptionBytes, BacklogBytes int64
	// Published and Failed count the publications that this node has sent, by their result.
	Published, Failed uint64
	// Delivered counts the messages that were queued for subscribers on this node.
	Delivered uint64
	// Disconnects counts the subscribers that the Hub has closed.
	Disconnects map[Reason]uint64
}

// New returns a Hub without subscribers. The caller must call Close.
func New(cfg Config) *Hub {
	h := &Hub{
		cfg:         cfg,
		started:     time.Now(),
		origin:      cfg.Origin,
		links:       make(map[string]*link),
		streams:     make(map[uint64]*stream),
		subscribers: make(map[*Subscriber]struct{}),
		scopes:      make(map[string]*scope),
		budgets:     make(map[string]*matchBudget),
		stats: Stats{Disconnects: map[Reason]uint64{
			Missed: 0, Unverified: 0, RosterChanged: 0, Behind: 0, Slow: 0,
		}},
	}
	if cfg.IsNew {
		h.started = h.started.Add(-2 * restartAge)
	}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	return h
}

// Flush waits until all queued messages have been sent, for at most a second or until ctx is done. A
// node that is never sent a message disconnects its subscribers.
func (h *Hub) Flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for h.isSending() {
		if sleep.For(ctx, gatherTime) != nil {
			return
		}
	}
}

func (h *Hub) isSending() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, l := range h.links {
		if l.isSending {
			return true
		}
	}
	return false
}

// Close closes all subscribers, fails the publications in progress and waits for the goroutines of
// the Hub.
func (h *Hub) Close() {
	h.mu.Lock()
	h.cancel()
	h.endLease(Closed)
	h.mu.Unlock()
	h.running.Wait()
}

// Stats returns the current statistics.
func (h *Hub) Stats() Stats {
	h.mu.Lock()
	defer h.mu.Unlock()
	stats := h.stats
	stats.Subscribers = h.subscriberCount.Load()
	stats.BacklogBytes = h.backlogBytes.Load()
	stats.Disconnects = maps.Clone(stats.Disconnects)
	return stats
}

// HasSubscribers reports whether this node has any subscriber. It takes no lock.
func (h *Hub) HasSubscribers() bool { return h.subscriberCount.Load() > 0 }

var errNoQuorum = errkind.Errorf(errkind.ErrNoQuorum,
	"This node cannot reach a majority of the members, which pub/sub requires. Retry, or use another member.")

// checkAvailable returns why this node cannot publish or accept subscriptions, or nil.
func (h *Hub) checkAvailable(view *View) error {
	switch {
	case h.ctx.Err() != nil:
		return replication.ErrClosed
	case view.Suspension != nil:
		return view.Suspension
	case len(view.Rosters) == 0:
		return errkind.Errorf(replication.ErrNotReady,
			"This node has not joined its cluster yet. Retry, or use another member.")
	case !view.isQuorum(h.cfg.Self, view.Peers):
		return errNoQuorum
	}
	return nil
}

// CheckName returns an error if name is too long for a channel or pattern of the given kind.
func CheckName(kind Kind, name string) error {
	noun := "channel name"
	limit := MaxChannel
	if kind == Pattern {
		noun = "pattern"
		limit = MaxPattern
	}
	if len(name) > limit {
		return errkind.Errorf(errkind.ErrTooLarge, "The %s has %d bytes, and the limit is %d.", noun, len(name), limit)
	}
	return nil
}

// elapsedSince returns the time since t by whichever clock has advanced more. The monotonic clock
// stands still while a machine is suspended.
func elapsedSince(t time.Time) time.Duration {
	now := time.Now()
	return max(now.Sub(t), now.Round(0).Sub(t.Round(0)))
}
