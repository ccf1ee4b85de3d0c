package client

import (
	"fmt"
	"net/url"
	"path"
	"strings"

	"github.com/protocol7/snakes/node/internal/frontend/keyname"
)

// EncodeKey URL-encodes text as a key. For example, "Jörg B." becomes "J%C3%B6rg%20B.". Slashes are
// not escaped, because they separate the segments of a key; use [KeyOf] for text that may contain
// slashes. The encoded key must not exceed 255 characters.
func EncodeKey(text string) string { return keyname.EncodeKey(text) }

// checkKey returns an error if a URL with key in its path could mean something other than this key,
// for instance after a proxy has cleaned the path. The node checks the length and the characters.
func checkKey(key string) error {
	text, err := url.PathUnescape(key)
	if err != nil {
		text = key
	}
	const literally = "pass it as a name, with --name or EncodeName"
	switch escaped := EncodeKey(text); {
	case key == "":
		return fmt.Errorf("%w: the key is empty", ErrBadRequest)
	case escaped != key:
		return fmt.Errorf("%w: this key must be URL-encoded as %s", ErrBadRequest, escaped)
	case strings.HasPrefix(key, "/") && path.Clean(key) == key && len(key) > 1:
		return fmt.Errorf("%w: a key must not start with a slash; use %s, or %s", ErrBadRequest, key[1:], literally)
	case path.Clean("/"+key)+"/" == "/"+key:
		return fmt.Errorf("%w: a key must not end with a slash; to list the keys under it, use Keys or run "+
			"'snakes keys %s', and to use it as one key, %s", ErrBadRequest, key, literally)
	case path.Clean("/"+key) != "/"+key:
		return fmt.Errorf("%w: a key must not have an empty, . or .. segment between slashes; to use it anyway, %s",
			ErrBadRequest, literally)
	case strings.HasPrefix(key+"/", "-/"):
		return fmt.Errorf("%w: keys that start with -/ are reserved for the nodes", ErrBadRequest)
	}
	return nil
}

// KeyOf joins parts into a key. The parts can be any non-empty strings, such as names chosen by
// users. For example, KeyOf("user", "ann@example.com", "name") returns "user/ann@example.com/name".
// Different parts always produce different keys: within a part, "/" becomes "%2F", "%" becomes
// "%25", and the dots of "." and ".." are escaped. [EncodeKey] then encodes the result. [PartsOf]
// is the inverse.
func KeyOf(parts ...string) string {
	escaped := make([]string, len(parts))
	for i, part := range parts {
		escaped[i] = strings.NewReplacer("%", "%25", "/", "%2F").Replace(part)
		if part == "." || part == ".." {
			escaped[i] = strings.ReplaceAll(part, ".", "%2E")
		}
	}
	return EncodeKey(strings.Join(escaped, "/"))
}

// PartsOf is the inverse of [KeyOf].
func PartsOf(key string) []string {
	parts := strings.Split(key, "/")
	for i, part := range parts {
		if text, err := url.PathUnescape(part); err == nil { // fails only if key is not from KeyOf
			parts[i] = strings.NewReplacer("%2E", ".", "%2F", "/", "%25", "%").Replace(text)
		}
	}
	return parts
}
