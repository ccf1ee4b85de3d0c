package keyevents

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
	"github.com/protocol7/snakes/replication/version"
)

// Config configures a Notifier. All fields are required.
type Config struct {
	Hub   *pubsub.Hub
	Store interface {
		Lookup(key string) (replication.Meta, error)
		Get(key string) (replication.Record, error)
	}
	Coordinator interface {
		Get(ctx context.Context, key string, level replication.Level) (replication.Record, replication.Receipt, error)
		Update(
			ctx context.Context, key string, level replication.Level,
			change func(replication.Record) (replication.Record, bool),
		) (replication.Receipt, error)
	}
}

// Notifier turns the changes on this node into keyspace notifications. It implements
// replication.Observer, and is safe for concurrent use.
type Notifier struct {
	cfg     Config
	setting atomic.Pointer[setting]
	held    heldEvents
	dropped droppedNames
	wake    chan struct{} // requests a check from Run

	trackers, broadcasters atomic.Int64 // see StartTracking
	// announced has the floor of the last flush of each database. Only Observe uses it, whose calls do not overlap.
	announced map[int]int64
}

// New returns a Notifier. The caller must call Run.
func New(cfg Config) *Notifier {
	n := &Notifier{cfg: cfg, wake: make(chan struct{}, 1), announced: make(map[int]int64)}
	n.setting.Store(new(setting))
	return n
}

// IsEnabledWithin reports whether any scope has enabled events for keys that start with prefix.
func (n *Notifier) IsEnabledWithin(prefix string) bool {
	for scope := range n.current() {
		if strings.HasPrefix(prefix, scope) || strings.HasPrefix(scope, prefix) {
			return true
		}
	}
	return false
}

// IsActive implements replication.Observer.
func (n *Notifier) IsActive() bool {
	return n.isTracking() || n.cfg.Hub.HasSubscribers() && len(n.current()) > 0
}

// event is a notification, and the letter of its class.
type event struct {
	name  string
	class byte
}

// writeEvents holds the event for a new value of each type. A record does not state its command.
var writeEvents = [...]event{
	collection.String:    {"set", '$'},
	collection.Hash:      {"hset", 'h'},
	collection.Set:       {"sadd", 's'},
	collection.SortedSet: {"zadd", 'z'},
	collection.List:      {"rpush", 'l'},
	collection.Stream:    {"xadd", 't'},
}

// eventsOf returns the events of a transition, in the order of Redis.
func (n *Notifier) eventsOf(t *replication.Transition) (events []event) {
	existed := !t.Before.Version.IsZero() && !t.Before.Deleted
	ends := t.Before.Ends
	if t.HadExpired {
		if !t.After.Deleted && t.After.Ends == ends {
			return nil // consensus has stored the same value again, and its tombstone follows
		}
		// Other nodes may have renewed the TTL just before it ran out on this one.
		if !t.IsOnlyTTL {
			events = append(events, event{"expired", 'x'})
			existed = false
			ends = 0
		}
	}
	switch {
	case t.After.Deleted && !existed:
		return events
	case t.After.Deleted && t.After.Version.Cause() == version.ByRename:
		return append(events, event{"rename_from", 'g'})
	case t.After.Deleted:
		return append(events, event{"del", 'g'})
	case t.IsOnlyTTL && t.After.Ends == 0:
		return append(events, event{"persist", 'g'})
	case !existed:
		events = append(events, event{"new", 'n'})
	}
	if !t.IsOnlyTTL {
		events = append(events, writeEvents[collection.TypeOf(t.After.ContentType)])
	}
	if t.After.Ends != 0 && t.After.Ends != ends {
		events = append(events, event{"expire", 'g'})
	}
	return events
}

// Observe implements replication.Observer.
func (n *Notifier) Observe(t replication.Transition) {
	key := t.After.Key
	if replication.IsInternalKey(key) {
		n.announceFlush(&t.After)
		return
	}
	n.invalidate(&t)
	events := n.eventsOf(&t)
	if len(events) == 0 || !isInDatabase(&t.After) {
		return
	}
	database := strconv.Itoa(dbnumber.Of(key))
	name := strings.TrimPrefix(n.nameOf(key), database+"/")
	for scope, flags := range n.current() {
		if !strings.HasPrefix(key, scope) {
			continue
		}
		for _, e := range events {
			isUnconfirmed := t.IsUnconfirmed && e.name == "expired"
			if flags.has(e.class) && flags.has('K') {
				n.deliver(scope, "__keyspace@"+database+"__:"+name, e.name, isUnconfirmed)
			}
			if flags.has(e.class) && flags.has('E') {
				n.deliver(scope, "__keyevent@"+database+"__:"+e.name, name, isUnconfirmed)
			}
		}
	}
}
