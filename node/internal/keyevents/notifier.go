package keyevents

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/collection"
	"github.com/protocol7/snakes/node/internal/pubsub"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// renameChannel is the channel of the internal message that announces a rename. Its payload is
	// the version of the source.
	renameChannel = "rename"
	// renameTime is how long a node remembers an announcement at least. It exceeds the deadline of a
	// write.
	renameTime = 10 * time.Second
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

	trackers atomic.Int64 // see StartTracking

	mu sync.Mutex // guards the fields below
	// renamed holds the announced versions since rotatedAt, and renamedBefore the previous ones.
	renamed, renamedBefore map[version.Version]bool
	rotatedAt              time.Time
}

// New returns a Notifier. The caller must call Run, and pass the hub's internal messages to HandleInternal.
func New(cfg Config) *Notifier {
	n := &Notifier{cfg: cfg, wake: make(chan struct{}, 1)}
	n.setting.Store(new(setting))
	return n
}

// AnnounceRename informs all nodes that version v of a key is about to be deleted by a rename. It
// does nothing unless an application could receive del for the key.
func (n *Notifier) AnnounceRename(key string, v version.Version) {
	if !n.isEnabled(key, 'g') {
		return
	}
	payload, _ := v.AppendBinary(nil) // the error is always nil
	// A rename must not depend on pub/sub. After an error, subscribers may receive del for the source.
	_, _ = n.cfg.Hub.Publish(pubsub.Message{Kind: pubsub.Internal, Channel: renameChannel, Payload: payload})
}

// isEnabled reports whether any scope that contains key has enabled a class of events.
func (n *Notifier) isEnabled(key string, class byte) bool {
	for scope, flags := range n.current() {
		if flags.has(class) && strings.HasPrefix(key, scope) {
			return true
		}
	}
	return false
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

// HandleInternal implements pubsub.Config.OnInternal.
func (n *Notifier) HandleInternal(m pubsub.Message) {
	v, err := version.Decode(m.Payload)
	if m.Channel != renameChannel || err != nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if time.Since(n.rotatedAt) > renameTime {
		n.renamedBefore = n.renamed
		n.renamed = make(map[version.Version]bool)
		n.rotatedAt = time.Now()
	}
	n.renamed[v] = true
}

func (n *Notifier) isRenamed(v version.Version) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Since(n.rotatedAt) < 2*renameTime && (n.renamed[v] || n.renamedBefore[v])
}

// IsActive implements replication.Observer.
func (n *Notifier) IsActive() bool {
	return n.trackers.Load() > 0 || n.cfg.Hub.HasSubscribers() && len(n.current()) > 0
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
	case t.After.Deleted && (t.After.Version.Cause() == version.ByRename || n.isRenamed(t.Before.Version)):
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

// hasAtomicZero reports whether this node stores the head of database 0. A corrupt head counts.
func (n *Notifier) hasAtomicZero() bool {
	head, err := n.cfg.Store.Lookup(replication.ZeroHeadKey)
	return !errors.Is(err, replication.ErrNotFound) && !head.Deleted
}

// Observe implements replication.Observer.
func (n *Notifier) Observe(t replication.Transition) {
	key := t.After.Key
	if replication.IsInternalKey(key) {
		return
	}
	n.invalidate(key)
	events := n.eventsOf(&t)
	if len(events) == 0 {
		return
	}
	number := token.DatabaseOf(key)
	database := strconv.Itoa(max(0, number))
	name := n.nameOf(key)
	switch {
	case number > 0 || number == 0 && t.After.Version.IsWriteBack():
		name = strings.TrimPrefix(name, database+"/")
	case n.hasAtomicZero(): // the key is in no database
		return
	}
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
