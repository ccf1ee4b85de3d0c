package keyname

import (
	"fmt"
	"net/url"
	"strings"
)

// maxKey is the maximum length of a key.
const maxKey = 255

// EncodeKey URL-encodes text as a key, except for slashes, colons and at signs. The result may be invalid
// as a key; see [EncodeName].
func EncodeKey(text string) string { return keyEscapes.Replace(url.QueryEscape(text)) }

// keyEscapes converts query escaping to key escaping.
var keyEscapes = strings.NewReplacer("+", "%20", "%2F", "/", "%3A", ":", "%40", "@")

// EncodeName encodes an arbitrary name, such as a key from another store, as a key. The name may be
// empty or contain any bytes. Different names always map to different keys, and [DecodeName] is the
// inverse.
//
// The result is normally the same as that of [EncodeKey]. A slash-separated segment that would make
// the key invalid (an empty segment, ".", "..", or a leading "-") is prefixed with the byte 1, so
// "page:https://a.b" becomes "page:https:/%01/a.b". A segment that already has this form, such as
// "\x01.", gets one more such byte.
//
// It returns an error if the key would exceed 255 characters.
func EncodeName(name string) (key string, err error) { return encodeMarked(name, true) }

// EncodePrefix returns the key prefix that matches the names starting with prefix. The exceptions
// are the segments "." and ".." and a leading "-", which a partial segment does not match. Errors
// are the same as for [EncodeName].
func EncodePrefix(prefix string) (string, error) { return encodeMarked(prefix, false) }

// encodeMarked encodes name as a key. If isComplete is false, name is a prefix, so its last segment
// is not marked.
func encodeMarked(name string, isComplete bool) (key string, err error) {
	if len(name) > maxKey { // encoding never shortens a name
		return "", fmt.Errorf("this name has %d bytes, but a key has at most %d characters", len(name), maxKey)
	}
	if key = markAndEncode(name, isComplete); len(key) > maxKey {
		return "", fmt.Errorf("this name has %d characters when URL-encoded, but a key has at most %d; "+
			"each byte other than ASCII letters, digits and -._~:@/ counts as three", len(key), maxKey)
	}
	return key, nil
}

func markAndEncode(name string, isComplete bool) string {
	parts := strings.Split(name, "/")
	for i, part := range parts {
		if needsMark(part, i == 0) && (isComplete || i < len(parts)-1) {
			parts[i] = mark + part
		}
	}
	return EncodeKey(strings.Join(parts, "/"))
}

// DecodeName is the inverse of [EncodeName]. It returns an invalid key unchanged.
func DecodeName(key string) string {
	if !strings.ContainsAny(key, "%"+mark) {
		return key
	}
	name, err := url.PathUnescape(key)
	if err != nil {
		return key
	}
	parts := strings.Split(name, "/")
	for i, part := range parts {
		if rest, found := strings.CutPrefix(part, mark); found && needsMark(rest, i == 0) {
			parts[i] = rest
		}
	}
	return strings.Join(parts, "/")
}

// mark is prepended to a segment that would otherwise be invalid in a key. It is not a zero byte,
// because nginx and Apache reject paths with %00.
const mark = "\x01"

// needsMark reports whether a segment of a name gets a mark in the key. That is the case if the
// segment, ignoring any leading marks, is invalid in a key.
func needsMark(part string, isFirst bool) bool {
	switch strings.TrimLeft(part, mark) {
	case "", ".", "..":
		return true
	case "-":
		return isFirst
	}
	return false
}
