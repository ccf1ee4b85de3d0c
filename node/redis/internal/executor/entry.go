package executor

import (
	"bytes"
	"time"
	"unicode/utf8"

	"github.com/protocol7/snakes/node/internal/collection"
	"github.com/protocol7/snakes/node/internal/wire"
	"github.com/protocol7/snakes/node/redis/command"
	"github.com/protocol7/snakes/node/redis/resp"
	"github.com/protocol7/snakes/replication"
)

// maxExpiry is a Unix time in milliseconds late in the year 9999. HTTP and JSON cannot express later
// years, so later expiry times are capped.
const maxExpiry = 253402214400000

// Clock converts between cluster time, by which values expire, and the wall time that clients use.
type Clock struct {
	// Now returns the cluster time, and whether this node knows it.
	Now func() (now time.Time, known bool)
	// ToWall converts Unix milliseconds from cluster time to wall time.
	ToWall func(ms int64) int64
}

// Instant is one reading of a Clock. The offset between wall time and cluster time can change at any
// moment, so an operation takes one Instant and converts all its expiry times with it.
type Instant struct {
	// Wall is the cluster time expressed as wall time.
	Wall time.Time
	// Known is false if this node does not know the cluster time. No TTL may then be set.
	Known bool

	offset int64 // wall time minus cluster time, in milliseconds
}

// Read reads the clock.
func (c Clock) Read() Instant {
	now, known := c.Now()
	return newInstant(now, known, c.ToWall(now.UnixMilli())-now.UnixMilli())
}

func newInstant(now time.Time, known bool, offset int64) Instant {
	return Instant{Wall: now.Add(time.Duration(offset) * time.Millisecond), Known: known, offset: offset}
}

// Wall returns the current time for a command that has no key.
func (c Clock) Wall() time.Time { return c.Read().Wall }

// PinClock makes all steps convert expiry times with one Instant until unpin is called. A command that
// carries an expiry time from one step to another, such as COPY, needs that. No stage may be open.
func (e *Executor) PinClock() (unpin func()) {
	outer := e.pinned
	e.pinned = new(e.readClock())
	return func() { e.pinned = outer }
}

// readClock reads the clock for a step. The time advances even while the clock is pinned.
func (e *Executor) readClock() Instant {
	if e.pinned == nil {
		return e.Clock.Read()
	}
	now, known := e.Clock.Now()
	return newInstant(now, known, e.pinned.offset)
}

// ToWall converts Record.Ends to Entry.ExpiresAt. Zero means no TTL in both.
func (t Instant) ToWall(ends int64) time.Time {
	if ends == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ends + t.offset)
}

// FromWall is the inverse of ToWall.
func (t Instant) FromWall(expiry time.Time) (ends int64) {
	if expiry.IsZero() {
		return 0
	}
	return max(1, min(expiry.UnixMilli(), maxExpiry)-t.offset)
}

// entryOf returns a record as commands see it. The zero Record is a missing key.
func (c *Config) entryOf(r replication.Record, now Instant) command.Entry {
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
func (c *Config) recordOf(entry *command.Entry, current replication.Record, now Instant) replication.Record {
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
	next.ContentType = wire.PlainText
	if !utf8.Valid(next.Value) {
		next.ContentType = "application/octet-stream"
	}
	return next
}
