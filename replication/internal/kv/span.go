package kv

import (
	"crypto/sha256"
	"encoding/binary"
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
	// Known, unless it is zero, is the hash of a result that the caller already has. Another node may then reply
	// with IsKnown instead of the same entries. Stores ignore it.
	Known RangeHash
}

// Skips reports whether key is an internal key that s excludes. If so, s excludes all keys up to
// InternalPrefixEnd.
func (s Span) Skips(key string) bool { return IsInternalKey(key) && !s.All && !IsInternalKey(s.Prefix) }

// ErrBadSpan is wrapped by the errors that functions return for an invalid Span.
var ErrBadSpan = errors.New("invalid key range")

// Valid returns an error that wraps ErrBadSpan if s is invalid.
func (s Span) Valid() error {
	if err := validPrefix(s.Prefix); err != nil {
		return fmt.Errorf("%w: prefix: %w", ErrBadSpan, err)
	}
	if err := validPrefix(s.After); err != nil {
		return fmt.Errorf("%w: start key: %w", ErrBadSpan, err)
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
	// IsKnown replaces the other fields if their hash is Span.Known.
	IsKnown bool
}

// RangeHash identifies a RangeResult. It is a cryptographic hash, because clients choose the keys.
type RangeHash [sha256.Size]byte

// Hash returns the hash of More and of all fields of the entries. It is a part of the protocol between nodes.
func (x RangeResult) Hash() RangeHash {
	const bufferSize = 4 << 10
	h := sha256.New()
	b := appendFlag(make([]byte, 0, bufferSize), x.More)
	for i := range x.Entries {
		e := &x.Entries[i]
		b = append(binary.AppendUvarint(b, uint64(len(e.Key))), e.Key...)
		b, _ = e.Version.AppendBinary(b) // the error is always nil
		b = binary.AppendVarint(binary.AppendVarint(appendFlag(b, e.Deleted), e.Size), e.Ends)
		if len(b) > bufferSize-2*MaxKeyBytes {
			h.Write(b)
			b = b[:0]
		}
	}
	h.Write(b)
	return RangeHash(h.Sum(b[:0]))
}

func appendFlag(b []byte, isSet bool) []byte {
	if isSet {
		return append(b, 1)
	}
	return append(b, 0)
}

// ValidateResult returns an error that wraps ErrInvalidResponse unless x is a valid response to a request for s.
func (s Span) ValidateResult(x RangeResult) error {
	if x.IsKnown && s.Known == (RangeHash{}) {
		return fmt.Errorf("%w: the keys were omitted", ErrInvalidResponse)
	}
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
