package executor

import (
	"bytes"

	"github.com/protocol7/snakes/node/internal/collection"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/replication"
)

// PinClock makes all steps convert expiry times with one Instant until unpin is called. A command that
// carries an expiry time from one step to another, such as COPY, needs that. No stage may be open.
func (e *Executor) PinClock() (unpin func()) {
	outer := e.pinned
	e.pinned = new(e.readClock())
	return func() { e.pinned = outer }
}

// readClock reads the clock for a step. The time advances even while the clock is pinned.
func (e *Executor) readClock() command.Instant {
	if e.pinned == nil {
		return e.Clock.Read()
	}
	return e.Clock.ReadLike(*e.pinned)
}

// entryOf returns a record as commands see it. The zero Record is a missing key.
func (c *Config) entryOf(r replication.Record, now command.Instant) command.Entry {
	entry := command.Entry{MaxValue: c.MaxValue}
	if r.Deleted || r.Version.IsZero() {
		return entry
	}
	entry.Exists = true
	entry.Value = r.Value
	entry.Type = collection.TypeOf(r.ContentType)
	entry.ContentType = r.ContentType
	entry.ExpiresAt = now.ToWall(r.Ends)
	return entry
}

// recordOf returns the record for entry, which entryOf has made of current at the same Instant.
func (c *Config) recordOf(entry *command.Entry, current replication.Record, now command.Instant) replication.Record {
	if !entry.Exists {
		return replication.Record{Deleted: true}
	}
	next := replication.Record{Value: entry.Value, ContentType: entry.ContentType, Ends: current.Ends}
	if !entry.ExpiresAt.Equal(now.ToWall(current.Ends)) {
		next.Ends = now.FromWall(entry.ExpiresAt)
	}
	if next.ContentType != "" { // no command has written a string
		return next
	}
	if len(next.Value) <= resp.SmallWord {
		next.Value = bytes.Clone(next.Value) // it may point into the connection's read buffer
	}
	next.ContentType = command.ContentTypeOf(next.Value)
	return next
}
