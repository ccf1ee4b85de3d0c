package command

import (
	"time"
	"unicode/utf8"

	"github.com/protocol7/snakes/node/internal/database/collection"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// Entry is the value of one key as commands see it.
//
// The caller fills it from the key's record, applies one or more commands, and writes it back if
// Changed is set. An expired value is passed as one that does not exist.
type Entry struct {
	// Exists is false if there is no value. Type, ContentType, Value and ExpiresAt are then empty.
	Exists bool
	// Type is the Redis type that ContentType implies.
	Type collection.Type
	// ContentType is empty after a command has written a string. The caller then uses ContentTypeOf.
	ContentType string
	// Value is never modified in place. A command that changes the value assigns a new slice, so the
	// caller may pass the bytes of a record and replies may share them. After a change to a
	// collection it is nil until Encode is called.
	Value []byte
	// ExpiresAt is the expiry time in whole milliseconds. Zero means no TTL.
	ExpiresAt time.Time
	// Changed is set when a command writes the value, changes its TTL or deletes it. It stays false
	// after a no-op, such as SET NX on an existing key.
	Changed bool
	// DeletedMissing is set when DEL finds no value.
	DeletedMissing bool
	// MaxValue is the maximum value size in bytes. Zero means the protocol limit of 512 MiB.
	MaxValue int64
	// Pages stores the pages of large collections. It is nil for a local read.
	Pages collection.Pages
	// Now is the time of the transaction. It is valid until the command changes the entry.
	Now Instant
	// Meter is nil unless a command with MetersReply runs in a transaction, outside a script.
	Meter Meter

	members     *members // nil until a command needs them
	sketchCount int64    // the result of PFCOUNT for Value, or 0 if it is unknown
}

// ContentTypeOf returns the content type for a string that a command has written.
func ContentTypeOf(value []byte) string {
	if utf8.Valid(value) {
		return wire.PlainText
	}
	return "application/octet-stream"
}

// set stores a string. A zero expiry means no TTL.
func (e *Entry) set(value []byte, expiry time.Time) {
	*e = Entry{Exists: true, Value: value, ExpiresAt: expiry, Changed: true, MaxValue: e.MaxValue, Pages: e.Pages}
}

// update stores a string and keeps the TTL. It returns success, unless the value is too large.
func (e *Entry) update(value []byte, success resp.Reply) resp.Reply {
	if problem, ok := e.fits(int64(len(value))); !ok {
		return problem
	}
	e.set(value, e.ExpiresAt)
	return success
}

// remove deletes the value.
func (e *Entry) remove() {
	*e = Entry{Changed: true, MaxValue: e.MaxValue, Pages: e.Pages}
}

// fits returns an error reply and false if a value of the given length is too large. A negative
// length is the result of an overflow.
func (e *Entry) fits(length int64) (resp.Reply, bool) {
	const protocolLimit = 512 << 20
	switch {
	case length < 0 || length > protocolLimit: // Redis rejects this too
		return resp.Errorf("ERR string exceeds maximum allowed size (proto-max-bulk-len)"), false
	case e.MaxValue > 0 && length > e.MaxValue:
		return ValueTooLarge(e.MaxValue), false
	}
	return resp.Reply{}, true
}

// ValueTooLarge returns the error for a value that is longer than limit.
func ValueTooLarge(limit int64) resp.Reply {
	return resp.Errorf("%s string exceeds maximum allowed size (proto-max-bulk-len) of %d bytes; "+
		"raise it with --max-value", CodeTooLarge, limit)
}
