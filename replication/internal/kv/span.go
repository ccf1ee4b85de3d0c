package kv

import (
	"errors"
	"fmt"
	"strings"
)

// MaxSpan is how many keys one page of a list has at most.
const MaxSpan = 1000

// Span is a range of keys in the order of their bytes: the first Limit, 1 to MaxSpan, of those
// above After that begin with Prefix. Both may be empty, and must be the beginning of a valid key.
type Span struct {
	Prefix, After string
	Limit         int
	// All includes the store's own keys. Otherwise they are only included if Prefix begins with
	// OwnPrefix. It is for stores, and not sent to other nodes.
	All bool
}

// Skips reports whether key is one of the store's own keys, which s leaves out. Then all keys up to
// OwnEnd are left out.
func (s Span) Skips(key string) bool { return OwnKey(key) && !s.All && !OwnKey(s.Prefix) }

// ErrBadSpan is wrapped by the errors of functions that were given an invalid Span.
var ErrBadSpan = errors.New("invalid key range")

// Valid returns nil, or an error that wraps ErrBadSpan and says what is wrong with s.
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

// Stretch is the part of a Span that one node has, ascending. More: the node has further keys above
// the last one.
type Stretch struct {
	Entries []Entry
	More    bool
}

// Answers returns nil if x can be the answer to a request for s, else an error that wraps
// ErrNonsense.
func (s Span) Answers(x Stretch) error {
	after := s.After
	for _, e := range x.Entries {
		if e.Key <= after || !strings.HasPrefix(e.Key, s.Prefix) || s.Skips(e.Key) {
			return fmt.Errorf("%w: keys out of order or range", ErrNonsense)
		}
		after = e.Key
	}
	if len(x.Entries) > s.Limit || x.More && len(x.Entries) == 0 {
		return fmt.Errorf("%w: got %d keys, requested %d, more: %t", ErrNonsense, len(x.Entries), s.Limit, x.More)
	}
	return nil
}
