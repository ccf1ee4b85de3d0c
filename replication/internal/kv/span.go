package kv

import (
	"errors"
	"fmt"
	"strings"
)

// MaxSpan is the maximum number of keys on one page of a listing.
const MaxSpan = 1000

// Span is a range of keys in byte order: the first Limit keys (1 to MaxSpan) that start with Prefix
// and sort after After. Prefix and After must each be empty or a prefix of a valid key.
type Span struct {
	Prefix, After string
	Limit         int
	// All includes the store's internal keys, which are otherwise included only if Prefix starts
	// with InternalPrefix. It applies to the local store and is not sent to other nodes.
	All bool
	// KeysOnly is a hint that the caller uses no metadata, which a listing may then omit. It is not sent either.
	KeysOnly bool
}

// Skips reports whether key is an internal key that s excludes. If so, s excludes all keys up to
// InternalPrefixEnd.
func (s Span) Skips(key string) bool { return IsInternalKey(key) && !s.All && !IsInternalKey(s.Prefix) }

// ErrBadSpan is wrapped by the errors that functions return for an invalid Span.
var ErrBadSpan = errors.New("invalid key range")

// Valid returns an error that wraps ErrBadSpan if s is invalid.
func (s Span) Valid() error {
	for what, text := range map[string]string{"prefix": s.Prefix, "start key": s.After} {
		if err := validPrefix(text); err != nil {
			return fmt.Errorf("%w: %s: %w", ErrBadSpan, what, err)
		}
	}
	if s.Limit < 1 || s.Limit > MaxSpan {
		return fmt.Errorf("%w: limit %d must be between 1 and %d", ErrBadSpan, s.Limit, MaxSpan)
	}
	return nil
}

// Entry is a key and the metadata of its record.
type Entry struct {
	Key string
	Meta
}

// RangeResult contains one node's entries within a Span, in ascending key order. More reports whether
// the node has further keys after the last entry.
type RangeResult struct {
	Entries []Entry
	More    bool
}

// ValidateResult returns an error that wraps ErrInvalidResponse unless x is a valid response to a request for s.
func (s Span) ValidateResult(x RangeResult) error {
	after := s.After
	for _, e := range x.Entries {
		if e.Key <= after || !strings.HasPrefix(e.Key, s.Prefix) || s.Skips(e.Key) {
			return fmt.Errorf("%w: keys out of order or range", ErrInvalidResponse)
		}
		after = e.Key
	}
	if len(x.Entries) > s.Limit || x.More && len(x.Entries) == 0 {
		return fmt.Errorf("%w: got %d keys, requested %d, more: %t",
			ErrInvalidResponse, len(x.Entries), s.Limit, x.More)
	}
	return nil
}
