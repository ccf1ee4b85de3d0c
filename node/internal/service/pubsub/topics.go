package pubsub

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"
)

const (
	// maxPatterns limits the distinct patterns of a scope on one node.
	maxPatterns = 10_000
	// subscriptionOverhead approximates the memory of a subscription apart from its name.
	subscriptionOverhead = 192
	// patternExpansion is the memory of a compiled pattern, per byte of its text.
	patternExpansion = 16
	// KeyspacePrefix starts the names of all channels of keyspace notifications.
	KeyspacePrefix = "__key"
)

// scope holds the subscriptions of the clients that share a key prefix.
type scope struct {
	topics   [Pattern + 1]map[string]*topic // by kind and name
	patterns patternIndex
	bytes    int64 // the memory of the subscriptions
	keyspace int   // the number of topics that could receive a channel with KeyspacePrefix
}

// topic is a channel or a pattern that has subscribers on this node.
type topic struct {
	kind        Kind
	name        string
	subscribers []*Subscriber
	// The fields below are set for a pattern. All matching channels start with prefix.
	prefix  string
	matches MatchFunc
	index   int // in patternIndex.byPrefix
}

// mayReceive reports whether t could receive a plain channel with the given prefix.
func (t *topic) mayReceive(prefix string) bool {
	if t.kind == Pattern && strings.HasPrefix(prefix, t.prefix) {
		return true
	}
	return t.kind != Shard && strings.HasPrefix(t.name, prefix)
}

func subscriptionSize(kind Kind, name string) int64 {
	if kind == Pattern {
		return int64(patternExpansion*len(name) + subscriptionOverhead)
	}
	return int64(len(name) + subscriptionOverhead)
}

// findTopic returns a topic, or nil if it has no subscribers. The caller holds h.mu.
func (h *Hub) findTopic(scope string, kind Kind, name string) *topic {
	if s := h.scopes[scope]; s != nil {
		return s.topics[kind][name]
	}
	return nil
}

// addTopic creates a topic. The caller holds h.mu.
func (h *Hub) addTopic(scopeName string, kind Kind, name string) *topic {
	s := h.scopes[scopeName]
	if s == nil {
		s = new(scope)
		s.patterns.budget = h.budgetOf(scopeName)
		h.scopes[scopeName] = s
	}
	t := &topic{kind: kind, name: name}
	if kind == Pattern {
		t.prefix = name[:strings.IndexAny(name+"*", `*?[\`)]
		t.matches = h.cfg.Compile(name)
		s.patterns.add(t)
	}
	if s.topics[kind] == nil {
		s.topics[kind] = make(map[string]*topic)
	}
	s.topics[kind][name] = t
	if t.mayReceive(KeyspacePrefix) {
		s.keyspace++
	}
	return t
}

// matchTopics calls visit for each topic that receives m. It returns the subscribers of the
// patterns that it could not check within the budget of the scope. The caller holds h.mu.
func (h *Hub) matchTopics(m *Message, visit func(*topic)) (unchecked []*Subscriber) {
	s := h.scopes[m.Scope]
	if s == nil {
		return nil
	}
	if t := s.topics[m.Kind][m.Channel]; t != nil {
		visit(t)
	}
	if m.Kind != Channel {
		return nil
	}
	return s.patterns.match(m.Channel, visit)
}

// removeTopic removes a topic without subscribers.
func (s *scope) removeTopic(t *topic) {
	delete(s.topics[t.kind], t.name)
	if t.mayReceive(KeyspacePrefix) {
		s.keyspace--
	}
	if t.kind == Pattern {
		s.patterns.remove(t)
	}
}

// countReceivers returns the number of subscriptions that match m. The caller holds h.mu.
func (h *Hub) countReceivers(m Message) (receivers int) {
	h.matchTopics(&m, func(t *topic) { receivers += len(t.subscribers) })
	return receivers
}

// CountLocal returns the number of subscriptions on this node that match m.
func (h *Hub) CountLocal(m Message) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.countReceivers(m)
}

// HasKeyspaceSubscribers reports whether a subscriber on this node could receive a channel with
// KeyspacePrefix.
func (h *Hub) HasKeyspaceSubscribers() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.scopes {
		if s.keyspace > 0 {
			return true
		}
	}
	return false
}

// CloseMatching closes the subscribers of a scope that could receive a plain channel with the given prefix.
func (h *Hub) CloseMatching(scope, prefix string, reason Reason) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.scopes[scope]
	if s == nil {
		return
	}
	matching := make(map[*Subscriber]bool)
	for _, kind := range []Kind{Channel, Pattern} {
		for _, t := range s.topics[kind] {
			if t.mayReceive(prefix) {
				for _, subscriber := range t.subscribers {
					matching[subscriber] = true
				}
			}
		}
	}
	if len(matching) > 0 {
		h.cfg.Log.Warn("disconnected subscribers", "reason", reason.Error(), "subscribers", len(matching))
	}
	for subscriber := range matching {
		subscriber.closeFor(reason)
	}
}

// DeliverLocal delivers m only to the subscribers on this node. The payload must not be modified
// afterwards.
func (h *Hub) DeliverLocal(m Message) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.deliver(m, false)
}

// deliver queues m for the matching subscriptions, and returns their number. If isBorrowed is set,
// it keeps a copy of the payload. The caller holds h.mu.
func (h *Hub) deliver(m Message, isBorrowed bool) (receivers int) {
	var shared *sharedMessage
	var overflowed []*Subscriber
	unchecked := h.matchTopics(&m, func(t *topic) {
		if shared == nil {
			shared = &sharedMessage{Message: m}
			if isBorrowed {
				shared.Payload = bytes.Clone(m.Payload)
			}
			shared.references.Store(1)
			h.backlogBytes.Add(m.Size())
		}
		n := int64(len(t.subscribers))
		shared.references.Add(n)
		h.backlogBytes.Add(n * deliveryOverhead)
		receivers += len(t.subscribers)
		for _, s := range t.subscribers {
			if !s.enqueue(Delivery{shared, t}) {
				overflowed = append(overflowed, s)
			}
		}
	})
	if shared != nil {
		h.backlogBytes.Add(-shared.release())
	}
	h.stats.Delivered += uint64(receivers)
	for _, s := range append(overflowed, unchecked...) {
		s.closeFor(Slow)
	}
	if h.backlogBytes.Load() > h.cfg.Memory {
		h.shedBacklog()
	}
	return receivers
}

// shedBacklog closes the subscribers with the largest backlogs until a quarter of the memory is
// free. The caller holds h.mu.
func (h *Hub) shedBacklog() {
	backlogs := make(map[*Subscriber]int64, len(h.subscribers))
	for s := range h.subscribers {
		backlogs[s] = s.backlog()
	}
	largestFirst := func(a, b *Subscriber) int { return cmp.Compare(backlogs[b], backlogs[a]) }
	for _, s := range slices.SortedFunc(maps.Keys(backlogs), largestFirst) {
		if backlogs[s] == 0 || h.backlogBytes.Load() <= h.cfg.Memory/4*3 {
			return
		}
		s.closeFor(Slow)
	}
}

// localCounts returns the number of subscribers of each name on this node.
func (h *Hub) localCounts(scope string, kind Kind, names [][]byte) []int {
	h.mu.Lock()
	defer h.mu.Unlock()
	counts := make([]int, len(names))
	for i, name := range names {
		if t := h.findTopic(scope, kind, string(name)); t != nil {
			counts[i] = len(t.subscribers)
		}
	}
	return counts
}

// localNames returns the names that have subscribers on this node.
func (h *Hub) localNames(scope string, kind Kind) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s := h.scopes[scope]; s != nil {
		return slices.Collect(maps.Keys(s.topics[kind]))
	}
	return nil
}
