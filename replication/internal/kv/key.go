package kv

import (
	"fmt"
	"strings"
)

// MaxKeyBytes is the length of the longest key.
const MaxKeyBytes = 255

// The store has records of its own under keys that begin with OwnPrefix, as the paths of a node do.
// They are replicated, repaired and backed up like all others, but no client can name them, and no
// list, watch or count of keys has any.
const (
	OwnPrefix = "-/"
	// OwnEnd is the first string above all keys that begin with OwnPrefix.
	OwnEnd = "-0"
)

// OwnKey reports whether key is one of the store's own keys.
func OwnKey(key string) bool { return strings.HasPrefix(key, OwnPrefix) }

// PlainKey reports whether key is 1 to MaxKeyBytes ASCII letters and digits. Preview 1 (commit
// e7419cd) accepts no others.
func PlainKey(key string) bool {
	for _, c := range []byte(key) {
		if !isPlain(c) {
			return false
		}
	}
	return 0 < len(key) && len(key) <= MaxKeyBytes
}

// ValidKey returns nil if key is a valid key of a client or of the store, else an error that wraps
// ErrBadKey and says what is wrong.
//
// A key has 1 to MaxKeyBytes characters and is what follows the first slash of its URL, in one
// spelling: ASCII letters, digits, -._~:@ and slashes stand for themselves, and %XX in upper case
// for every other byte. No part between slashes is empty, . or .. , because proxies may remove such
// parts from a URL.
func ValidKey(key string) error {
	if len(key) == 0 || len(key) > MaxKeyBytes {
		return fmt.Errorf("%w: %d characters, want 1 to %d", ErrBadKey, len(key), MaxKeyBytes)
	}
	if key == OwnPrefix[:len(OwnPrefix)-1] {
		return fmt.Errorf("%w: %s is reserved for the node", ErrBadKey, key)
	}
	isCanonical := true
	start := 0
	for i := 0; i <= len(key); i++ {
		switch {
		case i < len(key) && standsForItself(key[i]):
		case i < len(key) && key[i] != '/':
			isCanonical = isCanonical && key[i] == '%' && isEscape(key[i:])
		case key[start:i] == "" || key[start:i] == "." || key[start:i] == "..":
			return fmt.Errorf("%w: empty, . or .. segment between the slashes of %q", ErrBadKey, key)
		default:
			start = i + 1
		}
	}
	if !isCanonical {
		return fmt.Errorf("%w: %q is not in canonical URL encoding", ErrBadKey, key)
	}
	return nil
}

// validPrefix returns nil if a key can begin with prefix, which may be empty, else the error of
// ValidKey.
func validPrefix(prefix string) error {
	if prefix == "" || ValidKey(prefix+"0") == nil {
		return nil
	}
	return ValidKey(prefix)
}

func isPlain(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
}

// standsForItself reports whether c needs no escape in a part of a key.
func standsForItself(c byte) bool { return unescaped[c] }

// unescaped is a table because every key is validated several times per request.
var unescaped = func() (table [256]bool) {
	for c := range table {
		table[c] = isPlain(byte(c)) || strings.IndexByte("-._~:@", byte(c)) >= 0
	}
	return table
}()

// isEscape reports whether s begins with %XX for a byte that cannot stand for itself.
func isEscape(s string) bool {
	const digits = "0123456789ABCDEF"
	if len(s) < 3 {
		return false
	}
	high := strings.IndexByte(digits, s[1])
	low := strings.IndexByte(digits, s[2])
	c := byte(high<<4 | low)
	return high >= 0 && low >= 0 && c != '/' && !standsForItself(c)
}
