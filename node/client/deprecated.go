package client

import (
	"context"
	"time"
)

// Begun is the former name of [Accepted].
//
// Deprecated: Use [Accepted].
type Begun = Accepted

// Existing is the former name of [ConflictValue].
//
// Deprecated: Use [ConflictValue].
type Existing = ConflictValue

// Happening is the former name of [LogEvent].
//
// Deprecated: Use [LogEvent].
type Happening = LogEvent

// Trouble is the former name of [LinkProblem].
//
// Deprecated: Use [LinkProblem].
type Trouble = LinkProblem

// ErrNotFree is the former name of [ErrLockHeld].
//
// Deprecated: Use [ErrLockHeld].
var ErrNotFree = ErrLockHeld

// ErrNoLock is the former name of [ErrNotLock].
//
// Deprecated: Use [ErrNotLock].
var ErrNoLock = ErrNotLock

// SpellKey is the former name of [EncodeKey].
//
// Deprecated: Use [EncodeKey].
func SpellKey(text string) string { return EncodeKey(text) }

// SpellName is the former name of [EncodeName].
//
// Deprecated: Use [EncodeName].
func SpellName(name string) (key string, err error) { return EncodeName(name) }

// SpellPrefix is the former name of [EncodePrefix].
//
// Deprecated: Use [EncodePrefix].
func SpellPrefix(prefix string) (string, error) { return EncodePrefix(prefix) }

// NameOf is the former name of [DecodeName].
//
// Deprecated: Use [DecodeName].
func NameOf(key string) string { return DecodeName(key) }

// Lost is the former name of [Client.GetConflicting].
//
// Deprecated: Use [Client.GetConflicting].
func (c *Client) Lost(ctx context.Context, key, etag string) (Value, error) {
	return c.GetConflicting(ctx, key, etag)
}

// Left is the former name of [Lifetime.Remaining].
//
// Deprecated: Use [Lifetime.Remaining].
func (l Lifetime) Left(at time.Time) float64 { return l.Remaining(at) }

// EndsSoon is the former name of [Lifetime.ExpiresSoon].
//
// Deprecated: Use [Lifetime.ExpiresSoon].
func (l Lifetime) EndsSoon(at time.Time) bool { return l.ExpiresSoon(at) }
