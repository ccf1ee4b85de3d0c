package pubsub

import (
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

const (
	// maxBacklog limits the undelivered messages of one subscriber, in bytes. It is the default
	// hard limit of Redis. A single message may be larger.
	maxBacklog = 32 << 20
	// deliveryOverhead is the memory of an entry in a queue, including unused capacity.
	deliveryOverhead = 32
	// maxKeptQueue is the largest capacity of a queue that a subscriber reuses.
	maxKeptQueue = 128
)

// Reason is why a subscriber was closed. Its value is a metric label.
type Reason string

// The reasons for closing a subscriber.
const (
	Missed        Reason = "missed"
	Unverified    Reason = "unverified"
	RosterChanged Reason = "roster"
	Behind        Reason = "behind"
	Slow          Reason = "slow"
	Closed        Reason = "closed"
)

// Error implements error.
func (r Reason) Error() string {
	switch r {
	case Missed:
		return "this node missed a message"
	case Unverified:
		return "this node was paused or could not reach a majority, and may have missed a message"
	case RosterChanged:
		return "too many members left at once, and this node may have missed a message"
	case Behind:
		return "this node fell behind, and may have missed a keyspace notification"
	case Slow:
		return "the subscriber could not keep up with the messages"
	}
	return "the subscription was closed"
}

// sharedMessage is a message in the queues of subscribers. Its memory is counted once.
type sharedMessage struct {
	Message
	references atomic.Int64
}

// release drops a reference, and returns the number of bytes that this frees.
func (m *sharedMessage) release() int64 {
	if m.references.Add(-1) == 0 {
		return m.Size()
	}
	return 0
}

// Delivery is a message for one subscription.
type Delivery struct {
	shared *sharedMessage
	topic  *topic
}

// Message returns the message, which must not be modified.
func (d Delivery) Message() *Message { return &d.shared.Message }

// Subscription returns the kind and the name of the subscription that has matched.
func (d Delivery) Subscription() (Kind, string) { return d.topic.kind, d.topic.name }

// Subscriber is a client with subscriptions. It is safe for concurrent use, except that calls of
// Receive and ReceiveFew must not overlap.
type Subscriber struct {
	hub    *Hub
	scope  string
	notify func(closed error)

	// Hub.mu guards topics and counts. topics holds the index of s in topic.subscribers.
	topics map[*topic]int
	counts [Pattern + 1]int

	mu     sync.Mutex // guards the fields below; acquired after Hub.mu
	queue  []Delivery
	taken  []Delivery // the deliveries that Receive is processing
	spare  []Delivery // an empty queue for reuse
	bytes  int64      // the size of queue and taken
	closed error      // a Reason; written with Hub.mu held too
}

// NewSubscriber returns a subscriber without subscriptions, whose owner must call Close. It may wait
// four seconds for other members.
//
// notify is called with nil when Receive has messages, and with a Reason when the Hub closes the
// subscriber. It must not block or call the Hub.
func (h *Hub) NewSubscriber(scope string, notify func(closed error)) (*Subscriber, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.awaitLease(); err != nil {
		return nil, err
	}
	s := &Subscriber{hub: h, scope: scope, notify: notify, topics: make(map[*topic]int)}
	h.subscribers[s] = struct{}{}
	h.subscriberCount.Add(1)
	return s, nil
}

// Scope returns the scope of the subscriber.
func (s *Subscriber) Scope() string { return s.scope }

// Subscribe adds a subscription, unless it exists. It returns a Reason if the subscriber is closed.
func (s *Subscriber) Subscribe(kind Kind, name string) error {
	if err := CheckName(kind, name); err != nil {
		return err
	}
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.findTopic(s.scope, kind, name)
	if _, exists := s.topics[t]; exists || s.closed != nil {
		return s.closed
	}
	size := subscriptionSize(kind, name)
	if err := h.checkRoom(s.scope, size, t == nil && kind == Pattern); err != nil {
		return err
	}
	if t == nil {
		t = h.addTopic(s.scope, kind, name)
	}
	s.topics[t] = len(t.subscribers)
	s.counts[kind]++
	t.subscribers = append(t.subscribers, s)
	h.scopes[s.scope].bytes += size
	h.stats.SubscriptionBytes += size
	h.stats.Subscriptions++
	return nil
}

// checkRoom returns an error if a scope cannot have another subscription of the given size. A
// scoped token can use only half of the memory that other scopes leave, so that it cannot lock them
// out. The caller holds h.mu.
func (h *Hub) checkRoom(scopeName string, size int64, isNewPattern bool) error {
	free := h.cfg.Memory - h.stats.SubscriptionBytes
	s := h.scopes[scopeName]
	if s != nil && scopeName != "" {
		free -= s.bytes
	}
	switch {
	case size > free:
		return errkind.Errorf(errkind.ErrQuota,
			"This node has no memory for more subscriptions. Cancel some, or use another member.")
	case isNewPattern && s != nil && len(s.topics[Pattern]) >= maxPatterns:
		return errkind.Errorf(errkind.ErrTooLarge, "A node accepts at most %d different patterns.", maxPatterns)
	}
	return nil
}

// Unsubscribe removes a subscription, if it exists. Receive still returns its earlier messages.
func (s *Subscriber) Unsubscribe(kind Kind, name string) {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	s.leave(s.hub.findTopic(s.scope, kind, name))
}

// leave removes the subscription to t, if it exists. The caller holds Hub.mu.
func (s *Subscriber) leave(t *topic) {
	index, exists := s.topics[t]
	if !exists {
		return
	}
	last := len(t.subscribers) - 1
	moved := t.subscribers[last]
	moved.topics[t] = index
	t.subscribers[index] = moved
	t.subscribers[last] = nil
	t.subscribers = t.subscribers[:last]
	delete(s.topics, t)
	s.counts[t.kind]--

	h := s.hub
	scope := h.scopes[s.scope]
	size := subscriptionSize(t.kind, t.name)
	scope.bytes -= size
	h.stats.SubscriptionBytes -= size
	h.stats.Subscriptions--
	if last == 0 {
		scope.removeTopic(t)
	}
	if scope.bytes == 0 {
		delete(h.scopes, s.scope)
	}
}

// Has reports whether s has a subscription.
func (s *Subscriber) Has(kind Kind, name string) bool {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	_, exists := s.topics[s.hub.findTopic(s.scope, kind, name)]
	return exists
}

// Counts returns the number of subscriptions of each kind.
func (s *Subscriber) Counts() [Pattern + 1]int {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	return s.counts
}

// Names returns the sorted names of the subscriptions of a kind.
func (s *Subscriber) Names(kind Kind) (names []string) {
	s.hub.mu.Lock()
	for t := range s.topics {
		if t.kind == kind {
			names = append(names, t.name)
		}
	}
	s.hub.mu.Unlock()
	slices.Sort(names)
	return names
}

// enqueue queues d, and reports whether the backlog is within its limit. The caller holds Hub.mu.
func (s *Subscriber) enqueue(d Delivery) bool {
	s.mu.Lock()
	fits := s.bytes <= maxBacklog
	s.queue = append(s.queue, d)
	s.bytes += d.shared.Size()
	isFirst := len(s.queue) == 1
	s.mu.Unlock()
	if isFirst {
		s.notify(nil)
	}
	return fits
}

func (s *Subscriber) backlog() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes
}

// Receive passes the waiting messages to send, in order. It does not wait for messages. It returns
// the first error of send, after which the caller must close the subscriber, or a Reason if the
// subscriber is closed.
func (s *Subscriber) Receive(send func(Delivery) error) error {
	return s.ReceiveFew(math.MaxInt64, send)
}

var errNotFew = errors.New("too many messages are waiting")

// ReceiveFew is Receive, unless the size of the waiting messages exceeds limit. It then returns an
// error and leaves them waiting.
func (s *Subscriber) ReceiveFew(limit int64, send func(Delivery) error) (err error) {
	s.mu.Lock()
	if s.closed != nil || len(s.queue) == 0 {
		defer s.mu.Unlock()
		return s.closed
	}
	if s.bytes > limit {
		s.mu.Unlock()
		return errNotFew
	}
	taken := s.queue
	s.taken = taken
	s.queue = s.spare
	s.spare = nil
	s.mu.Unlock()

	for i := 0; i < len(taken) && err == nil; i++ {
		s.mu.Lock()
		d := taken[i]
		err = s.closed
		s.mu.Unlock()
		if err == nil {
			err = send(d)
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.release(s.taken) // it is nil if the subscriber has been closed in the meantime
	s.taken = nil
	if cap(taken) <= maxKeptQueue {
		clear(taken)
		s.spare = taken[:0]
	}
	return err
}

// release removes deliveries from the backlog. The caller holds s.mu.
func (s *Subscriber) release(deliveries []Delivery) {
	freed := int64(len(deliveries)) * deliveryOverhead
	for _, d := range deliveries {
		s.bytes -= d.shared.Size()
		freed += d.shared.release()
	}
	s.hub.backlogBytes.Add(-freed)
}

// Close removes all subscriptions and discards the waiting messages. It does not call notify.
func (s *Subscriber) Close() {
	s.hub.mu.Lock()
	defer s.hub.mu.Unlock()
	s.detach(Closed)
}

// closeFor closes s and notifies its owner. The caller holds Hub.mu.
func (s *Subscriber) closeFor(reason Reason) {
	if !s.detach(reason) {
		return
	}
	if reason != Closed {
		s.hub.stats.Disconnects[reason]++
	}
	s.notify(reason)
}

// detach closes s, and reports whether it was open. The caller holds Hub.mu.
func (s *Subscriber) detach(reason Reason) bool {
	if s.closed != nil {
		return false
	}
	for t := range s.topics {
		s.leave(t)
	}
	delete(s.hub.subscribers, s)
	s.hub.subscriberCount.Add(-1)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = reason
	s.release(s.queue)
	s.release(s.taken)
	clear(s.taken) // Receive may be blocked for long, and would keep the messages in memory
	s.queue = nil
	s.taken = nil
	return true
}
