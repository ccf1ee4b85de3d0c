package keyevents

import (
	"encoding/binary"
	"hash/maphash"
	"strings"
	"sync"

	"github.com/protocol7/snakes/node/internal/database/collection"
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
}

// ChangeOf decodes a message in TrackingScope or BroadcastScope.
func ChangeOf(m *pubsub.Message) Change {
	c := Change{Key: m.Channel, After: Digest(binary.BigEndian.Uint64(m.Payload))}
	if m.Scope == BroadcastScope {
		c.Key, c.Name, _ = strings.Cut(string(m.Payload[8:]), " ") // keys contain no spaces
	}
	return c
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
