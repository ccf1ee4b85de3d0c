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
	// ToWall converts Unix milliseconds from cluster time to wall time. FromWall is its inverse.
	ToWall, FromWall func(ms int64) int64
}

// read returns the cluster time expressed as wall time. If it is not known, no TTL may be set.
func (c Clock) read() (now time.Time, known bool) {
	now, known = c.Now()
	ms := now.UnixMilli()
	return now.Add(time.Duration(c.ToWall(ms)-ms) * time.Millisecond), known
}

// Wall returns the current time for a command that sets no TTL.
func (c Clock) Wall() time.Time {
	now, _ := c.read()
	return now
}

// entryOf returns a record as commands see it. The zero Record is a missing key.
func (c *Config) entryOf(r replication.Record) command.Entry {
	entry := command.Entry{MaxValue: c.MaxValue}
	if r.Deleted || r.Version.IsZero() {
		return entry
	}
	entry.Exists = true
	entry.Value = r.Value
	entry.Type = collection.TypeOf(r.ContentType)
	entry.ContentType = r.ContentType
	if r.Ends != 0 {
		entry.ExpiresAt = time.UnixMilli(c.Clock.ToWall(r.Ends))
	}
	return entry
}

// recordOf returns the record for entry. before is the entry of the current record.
func (c *Config) recordOf(entry, before *command.Entry, current replication.Record) replication.Record {
	if !entry.Exists {
		return replication.Record{Deleted: true}
	}
	next := replication.Record{Value: entry.Value, ContentType: entry.ContentType, Ends: current.Ends}
	if !entry.ExpiresAt.Equal(before.ExpiresAt) {
		next.Ends = 0
		if !entry.ExpiresAt.IsZero() {
			next.Ends = c.Clock.FromWall(min(entry.ExpiresAt.UnixMilli(), maxExpiry))
		}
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
