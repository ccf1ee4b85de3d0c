package client

import (
	"fmt"
	"net/url"
	"strings"
)

// maxKey is the length of the longest key.
const maxKey = 255

// SpellName encodes an arbitrary name, such as a key from another store, as a key. The name may be
// empty or contain any bytes. Different names always map to different keys, and [NameOf] is the
// inverse.
//
// The result is normally the same as that of [SpellKey]. A slash-separated segment that would make
// the key invalid (an empty segment, ".", "..", or a leading "-") is prefixed with the byte 1, so
// "page:https://a.b" becomes "page:https:/%01/a.b". A segment that already has this form, such as
// "\x01.", gets one more such byte.
//
// The error is [ErrBadRequest] if the key would exceed 255 characters.
func SpellName(name string) (key string, err error) { return spellMarked(name, true) }

// SpellPrefix returns the key prefix that matches the names starting with prefix. The exceptions
// are the segments "." and ".." and a leading "-", which a partial segment does not match. Errors
// are the same as for [SpellName].
func SpellPrefix(prefix string) (string, error) { return spellMarked(prefix, false) }

// spellMarked returns the key for name, or the beginning of keys if name has no end yet.
func spellMarked(name string, hasEnd bool) (key string, err error) {
	if len(name) > maxKey { // the key is no shorter
		return "", fmt.Errorf("%w: this name has %d bytes, but a key has at most %d characters", ErrBadRequest, len(name), maxKey)
	}
	parts := strings.Split(name, "/")
	for i, part := range parts {
		if isMarked(part, i == 0) && (hasEnd || i < len(parts)-1) {
			parts[i] = mark + part
		}
	}
	if key = SpellKey(strings.Join(parts, "/")); len(key) > maxKey {
		return "", fmt.Errorf("%w: this name has %d characters when URL-encoded, but a key has at most %d", ErrBadRequest, len(key), maxKey)
	}
	return key, nil
}

// NameOf is the inverse of [SpellName]. It returns an invalid key unchanged.
func NameOf(key string) string {
	name, err := url.PathUnescape(key)
	if err != nil {
		return key
	}
	parts := strings.Split(name, "/")
	for i, part := range parts {
		if rest, found := strings.CutPrefix(part, mark); found && isMarked(rest, i == 0) {
			parts[i] = rest
		}
	}
	return strings.Join(parts, "/")
}

// mark begins a part of a key that could not be one without it. It is no zero byte, because nginx
// and Apache refuse paths with %00.
const mark = "\x01"

// isMarked reports whether part of a name gets a mark in the key: without the marks that it has, it
// cannot be part of a key.
func isMarked(part string, isFirst bool) bool {
	switch strings.TrimLeft(part, mark) {
	case "", ".", "..":
		return true
	case "-":
		return isFirst
	}
	return false
}
