package keyname

import (
	"crypto/sha256"
	"encoding/hex"
	"sort"
	"strings"
	"unicode/utf8"
)

// hashMarker separates the beginning of a shortened name from its hash.
const hashMarker = "~sha256:"

// EncodeLongName is like [EncodeName] without the limit on the length. The result is a valid key only if
// the name is short enough; see [ShortenName].
func EncodeLongName(name string) string { return markAndEncode(name, true) }

// ShortenName returns the name under which nodes store a key of a Redis client. name must include the
// prefix of its database, such as "9/". If [EncodeName] accepts it, it is returned unchanged. Otherwise
// the result has as much of its beginning as fits, "~sha256:" and its hexadecimal SHA-256.
func ShortenName(name string) string {
	if len(name) < maxKey/8 { // it fits however it is encoded
		return name
	}
	if _, err := EncodeName(name); err == nil {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	suffix := hashMarker + hex.EncodeToString(sum[:])
	kept := sort.Search(min(len(name), maxKey), func(n int) bool {
		_, err := EncodeName(name[:n+1] + suffix)
		return err != nil
	})
	// Cut between characters, because clients may decode listed names as UTF-8.
	for i := 1; i < utf8.UTFMax && !utf8.RuneStart(name[kept]); i++ {
		kept--
	}
	return name[:kept] + suffix
}

// CutShortened splits a name or key that has the form of a result of [ShortenName] into the part that
// was kept and the hash. It returns false for any other.
func CutShortened(name string) (kept, hash string, isShortened bool) {
	end := len(name) - hex.EncodedLen(sha256.Size)
	if end < 0 || !strings.HasSuffix(name[:end], hashMarker) || strings.Trim(name[end:], "0123456789abcdef") != "" {
		return name, "", false
	}
	return name[:end-len(hashMarker)], name[end:], true
}
