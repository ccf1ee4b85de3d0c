package client

import (
	"fmt"
	"net/url"
	"strings"
)

// maxKey is the length of the longest key.
const maxKey = 255

// SpellName returns the key for name, which may be any text or bytes, even none, such as the key of
// another store. Different names always have different keys, and [NameOf] is the inverse.
//
// The key is that of [SpellKey], unless that is no key, because a part between slashes is empty,
// "." or "..", or the first is "-". Such a part gets a byte 1 before it: "page:https://a.b" becomes
// "page:https:/%01/a.b". A part that has such bytes already, like "\x01.", gets one more.
//
// The error is [ErrBadRequest] if the key would have more than 255 characters.
func SpellName(name string) (key string, err error) { return spellMarked(name, true) }

// SpellPrefix returns the prefix of the keys for all names that begin with prefix. Only parts "." and
// "..", and a first part "-", are not found by their beginning. The error is as for [SpellName].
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

// NameOf returns the name for which [SpellName] returns key. What is no key is returned as it is.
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
