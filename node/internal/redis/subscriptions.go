package redis

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/glob"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
)

const (
	// watchInterval is how often a node with subscribers checks the master.
	watchInterval = 250 * time.Millisecond
	// maxSubscriptions limits the subscriptions of a connection to Sentinel events, of which Redis has
	// about 40.
	maxSubscriptions = 128
	// lookupTime is how long ioredis may need to find the next master, including the timeout for a lost Sentinel.
	lookupTime = 4 * time.Second
)

// subscription is a channel or a pattern.
type subscription struct {
	kind pubsub.Kind
	name string
}

// subscriber is a connection with at least one subscription to Sentinel events.
type subscriber struct {
	session *session
	delay   time.Duration // see eventDelay

	// mu guards the fields below. It is held while messages are queued, so that none is queued after its
	// subscription has been removed.
	mu            sync.Mutex
	subscriptions []subscription
	master        command.Peer // the last one that the client could know of
	outdatedAt    time.Time    // when master was first found to be outdated, or zero
}

// eventDelay returns how long the events of a failover are withheld from a client.
//
// Before release 6.1, ioredis closes permanently if +switch-master arrives while it asks for the master, which it does
// as soon as the old master has closed its connection. Once it has found the new master, it ends the subscription.
// A delayed event therefore reaches only the clients that are still waiting for the old master.
//
// Releases before 5.8 do not report their name. They look like Jedis, which needs the event for every failover.
func eventDelay(client *command.Client) time.Duration {
	isAffected := strings.HasPrefix(client.LibraryVersion, "5.") || strings.HasPrefix(client.LibraryVersion, "6.0.")
	if isAffected && strings.HasPrefix(client.Library, "ioredis") {
		return lookupTime
	}
	return 0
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
func (s *subscriber) announce(name string, master command.Peer, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if master.Address == s.master.Address {
		s.outdatedAt = time.Time{}
		return
	}
	if s.outdatedAt.IsZero() {
		s.outdatedAt = now
	}
	if now.Sub(s.outdatedAt) < s.delay {
		return
	}
	s.outdatedAt = time.Time{}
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
		case sub.kind == pubsub.Channel && sub.name == channel:
			s.session.conn.Push(push(bulk("message"), bulk(channel), bulk(payload)))
		case sub.kind == pubsub.Pattern && glob.Match([]byte(sub.name), []byte(channel)):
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
				s.announce(w.config.MasterName, command.Peer{ID: master.ID, Address: master.Address}, time.Now())
			}
		}
	}
}

// add subscribes to Sentinel events. After errHangUp the connection closes.
func (s *sentinelSession) add(sub subscription) error {
	if current := s.subscriber.list(); len(current) == maxSubscriptions && !slices.Contains(current, sub) {
		return errreply.Error(fmt.Sprintf("%s a connection is limited to %d subscriptions that match Sentinel events",
			command.CodeTooLarge, maxSubscriptions))
	}
	if s.subscriber == nil {
		master, ok := s.findMaster()
		if !ok {
			return errHangUp
		}
		s.subscriber = &subscriber{session: s.session, delay: eventDelay(&s.session.client), master: master}
		defer s.session.server.watcher.add(s.subscriber)
	}
	s.subscriber.update(sub, true)
	return nil
}

// remove cancels a subscription to Sentinel events, if it exists.
func (s *sentinelSession) remove(sub subscription) {
	if s.subscriber != nil && s.subscriber.update(sub, false) == 0 {
		s.session.server.watcher.remove(s.session)
		s.subscriber = nil
	}
}
