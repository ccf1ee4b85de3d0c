package keyevents

import (
	"encoding/binary"
	"hash/maphash"
	"strings"
	"sync"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/service/pubsub"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// These scopes have a message for every change of a key; see ChangeOf. No token has them, so only the server can
// subscribe.
const (
	// TrackingScope has a channel for each stored key.
	TrackingScope = replication.InternalPrefix + "tracking"
	// BroadcastScope has a channel for each name, as Redis clients see it in any database. Only the first MaxPrefix
	// bytes of a name count.
	BroadcastScope = replication.InternalPrefix + "broadcast"
)

// MaxPrefix is the length of the longest prefix whose pattern fits into pubsub.MaxPattern.
const MaxPrefix = 255

// Digest identifies the state of a key within this process.
type Digest uint64

// The digests of keys that hold no string.
const (
	UnknownState Digest = iota
	Missing
)

var digestSeed = maphash.MakeSeed()

// DigestOf returns the digest of a key that holds a string.
func DigestOf(value []byte) Digest { return max(Missing+1, Digest(maphash.Bytes(digestSeed, value))) }

// Change is a change of a key.
type Change struct {
	// Name is set only in BroadcastScope.
	Key, Name string
	After     Digest
	// IsFlush is set if a whole database was flushed. Key is then its prefix.
	IsFlush bool
}

// ChangeOf decodes a message in TrackingScope or BroadcastScope.
func ChangeOf(m *pubsub.Message) Change {
	if m.Kind == pubsub.Shard {
		return Change{Key: string(m.Payload), IsFlush: true}
	}
	c := Change{Key: m.Channel, After: Digest(binary.BigEndian.Uint64(m.Payload))}
	if m.Scope == BroadcastScope {
		c.Key, c.Name, _ = strings.Cut(string(m.Payload[8:]), " ") // keys contain no spaces
	}
	return c
}

// flushChannel announces the flushes of databases in both scopes. It is sharded, so that no key or pattern matches it.
const flushChannel = "flush"

// FollowFlushes subscribes s to the flushes of all databases.
func FollowFlushes(s *pubsub.Subscriber) error { return s.Subscribe(pubsub.Shard, flushChannel) }

// announceFlush delivers a message if a record is the first head with a new flush. The keys of that database cause
// their own messages only when they are swept, which can take many seconds.
func (n *Notifier) announceFlush(r *replication.Record) {
	number := head.NumberOfHead(r.Key)
	if number == head.None || !n.isTracking() {
		return
	}
	c := head.ControlOf(*r)
	if c.Swept == c.Floor || n.announced[number] == c.Floor {
		return
	}
	n.announced[number] = c.Floor
	for _, scope := range []string{TrackingScope, BroadcastScope} {
		n.cfg.Hub.DeliverLocal(pubsub.Message{
			Kind: pubsub.Shard, Scope: scope, Channel: flushChannel, Payload: []byte(head.Prefix(number)),
		})
	}
}

// PrefixPattern returns the pattern in BroadcastScope for the names that start with prefix.
func PrefixPattern(prefix string) string { return patternEscaper.Replace(prefix) + "*" }

var patternEscaper = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`)

// StartTracking enables the messages in TrackingScope or BroadcastScope on this node, until every caller has called
// stop.
func (n *Notifier) StartTracking(scope string) (stop func()) {
	count := &n.trackers
	if scope == BroadcastScope {
		count = &n.broadcasters
	}
	count.Add(1)
	return sync.OnceFunc(func() { count.Add(-1) })
}

func (n *Notifier) isTracking() bool { return n.trackers.Load() > 0 || n.broadcasters.Load() > 0 }

// invalidate delivers the messages for a transition.
func (n *Notifier) invalidate(t *replication.Transition) {
	if !n.isTracking() {
		return
	}
	key := t.After.Key
	after := UnknownState
	if t.After.Deleted {
		after = Missing
	} else if collection.TypeOf(t.After.ContentType) == collection.String {
		after = DigestOf(t.After.Value)
	}
	digest := binary.BigEndian.AppendUint64(nil, uint64(after))
	if n.trackers.Load() > 0 {
		n.cfg.Hub.DeliverLocal(pubsub.Message{Scope: TrackingScope, Channel: key, Payload: digest})
	}
	if n.broadcasters.Load() > 0 && isInDatabase(&t.After) {
		_, name, _ := strings.Cut(n.nameOf(key), "/")
		channel := strings.Clone(name[:min(len(name), MaxPrefix)])
		payload := append(digest, key+" "+name...)
		n.cfg.Hub.DeliverLocal(pubsub.Message{Scope: BroadcastScope, Channel: channel, Payload: payload})
	}
}

// isInDatabase reports whether a record belongs to a database, and not to a plain key that starts with a number.
func isInDatabase(r *replication.Record) bool {
	return dbnumber.Of(r.Key) != token.NoDatabase && r.Version.IsWriteBack()
}
