package redis

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/internal/glob"
	"github.com/protocol7/snakes/node/redis/resp"
)

const (
	// watchInterval is how often a node with subscribers checks the master.
	watchInterval = 250 * time.Millisecond
	// maxSubscriptions limits the channels and patterns of a connection, and maxChannel their length.
	// Redis Sentinel has about 40 events.
	maxSubscriptions = 128
	maxChannel       = 128
)

// subscription is a channel or a pattern.
type subscription struct {
	kind command.SubscriptionKind
	name string
}

// subscriber is a connection with at least one subscription.
type subscriber struct {
	session *session

	// mu guards the fields below. It is held while messages are queued, so that none is queued after its
	// subscription has been removed.
	mu            sync.Mutex
	subscriptions []subscription
	master        command.Peer // the last one that the client could know of
}

// update removes sub, adds it again if isWanted is set, and returns the number of subscriptions.
func (s *subscriber) update(sub subscription, isWanted bool) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.subscriptions = slices.DeleteFunc(s.subscriptions, func(other subscription) bool { return other == sub })
	if isWanted {
		s.subscriptions = append(s.subscriptions, sub)
	}
	return len(s.subscriptions)
}

// list returns a copy of the subscriptions. A nil subscriber has none.
func (s *subscriber) list() []subscription {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.subscriptions)
}

// announce publishes the events of a failover if master is new to the client.
func (s *subscriber) announce(name string, master command.Peer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if master.Address == s.master.Address {
		return
	}
	oldHost, oldPort := s.master.HostPort()
	host, port := master.HostPort()
	s.master = master
	s.publish(command.ChannelDown, "master", name, oldHost, oldPort) // node-redis ignores +switch-master
	s.publish(command.ChannelSwitch, name, oldHost, oldPort, host, port)
}

// publish queues a message for each subscription that matches channel. The caller holds s.mu.
func (s *subscriber) publish(channel string, fields ...string) {
	payload := strings.Join(fields, " ")
	for _, sub := range s.subscriptions {
		switch {
		case sub.kind == command.Channels && sub.name == channel:
			s.session.conn.Push(push(bulk("message"), bulk(channel), bulk(payload)))
		case sub.kind == command.Patterns && glob.Match([]byte(sub.name), []byte(channel)):
			s.session.conn.Push(push(bulk("pmessage"), bulk(sub.name), bulk(channel), bulk(payload)))
		}
	}
}

func push(items ...resp.Reply) resp.Reply { return resp.Reply{Kind: resp.Push, Items: items} }

func bulk(text string) resp.Reply { return resp.Value([]byte(text)) }

// masterWatcher announces changes of the master to subscribers. Its goroutine runs only while there are
// any. It is safe for concurrent use.
type masterWatcher struct {
	config *SentinelConfig

	mu          sync.Mutex // guards the fields below
	subscribers map[*session]*subscriber
	isRunning   bool
}

func (w *masterWatcher) add(s *subscriber) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.subscribers[s.session] = s
	if !w.isRunning {
		w.isRunning = true
		go w.run()
	}
}

func (w *masterWatcher) remove(s *session) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.subscribers, s)
}

// count returns how many channels and patterns a session has subscribed to.
func (w *masterWatcher) count(s *session) (channels, patterns int) {
	w.mu.Lock()
	subscriber := w.subscribers[s]
	w.mu.Unlock()
	for _, sub := range subscriber.list() {
		if sub.kind == command.Channels {
			channels++
		} else {
			patterns++
		}
	}
	return channels, patterns
}

// next returns the subscribers. If there are none, run must exit.
func (w *masterWatcher) next() []*subscriber {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.isRunning = len(w.subscribers) > 0
	return slices.Collect(maps.Values(w.subscribers))
}

func (w *masterWatcher) run() {
	for {
		time.Sleep(watchInterval)
		// The subscribers are listed first, because one that is added during the lookup may already know a
		// later master.
		subscribers := w.next()
		if len(subscribers) == 0 {
			return
		}
		master, err := w.config.Master()
		for _, s := range subscribers {
			if err != nil {
				s.session.drain() // the client would miss the failover, so it must subscribe elsewhere
			} else {
				s.announce(w.config.MasterName, command.Peer{ID: master.ID, Address: master.Address})
			}
		}
	}
}

// IsSubscribed implements command.Sentinel.
func (s *sentinelSession) IsSubscribed() bool { return s.subscriber != nil }

// Subscribe implements command.Sentinel.
func (s *sentinelSession) Subscribe(kind command.SubscriptionKind, names [][]byte) resp.Reply {
	isTooLong := func(name []byte) bool { return len(name) > maxChannel }
	if len(s.subscriber.list())+len(names) > maxSubscriptions || slices.ContainsFunc(names, isTooLong) {
		return resp.Errorf("%s a connection is limited to %d subscriptions of %d bytes each",
			command.CodeTooLarge, maxSubscriptions, maxChannel)
	}
	if s.subscriber == nil {
		master, ok := s.Master()
		if !ok {
			return resp.Reply{}
		}
		s.subscriber = &subscriber{session: s.session, master: master}
		defer s.session.server.watcher.add(s.subscriber)
	}
	return s.confirmEach(names, func(name []byte) resp.Reply {
		count := s.subscriber.update(subscription{kind, string(name)}, true)
		return push(bulk(string(kind)+"subscribe"), resp.Value(name), resp.Number(int64(count)))
	})
}

// Unsubscribe implements command.Sentinel.
func (s *sentinelSession) Unsubscribe(kind command.SubscriptionKind, names [][]byte) resp.Reply {
	verb := bulk(string(kind) + "unsubscribe")
	current := s.subscriber.list()
	if len(names) > maxSubscriptions {
		return resp.Errorf("%s a connection is limited to %d subscriptions", command.CodeTooLarge, maxSubscriptions)
	}
	if len(names) == 0 {
		for _, sub := range current {
			if sub.kind == kind {
				names = append(names, []byte(sub.name))
			}
		}
	}
	if len(names) == 0 {
		return push(verb, resp.Reply{Kind: resp.Null}, resp.Number(int64(len(current))))
	}
	return s.confirmEach(names, func(name []byte) resp.Reply {
		return push(verb, resp.Value(name), resp.Number(int64(s.remove(subscription{kind, string(name)}))))
	})
}

// confirmEach calls change for each name. It sends all replies but the last, which it returns. The
// command is a barrier, so no earlier reply is pending.
func (s *sentinelSession) confirmEach(names [][]byte, change func(name []byte) resp.Reply) resp.Reply {
	last := len(names) - 1
	for _, name := range names[:last] {
		s.session.conn.Reply(change(name))
	}
	return change(names[last])
}

// remove cancels a subscription and returns how many remain.
func (s *sentinelSession) remove(sub subscription) (remaining int) {
	if s.subscriber == nil {
		return 0
	}
	if remaining = s.subscriber.update(sub, false); remaining == 0 {
		s.session.server.watcher.remove(s.session)
		s.subscriber = nil
	}
	s.session.conn.FlushPushes() // a RESP2 client would mistake a later message for a reply
	return remaining
}

// reset cancels all subscriptions.
func (s *sentinelSession) reset() {
	for _, sub := range s.subscriber.list() {
		s.remove(sub)
	}
}
