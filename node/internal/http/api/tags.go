package api

import (
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/replication/version"
)

// Nodes send one strong ETag per version. A proxy that compresses a response may weaken its ETag or
// add a suffix, and forwards the altered ETag when the client sends it back. The functions in this
// file therefore map an altered ETag back to the original.

// compressionSuffixes are the suffixes that proxies append to the ETag of a compressed response,
// for example Apache httpd (DeflateAlterETag, BrotliAlterETag), Jetty (EtagUtils) and Traffic
// Server (the compress plugin). A node's ETags never contain a dash or a semicolon.
var compressionSuffixes = []string{
	"-gzip", "-br", "-zstd", "-deflate", "-df",
	"--gzip", "--br", "--zstd", "--deflate",
	";gzip", ";br", ";zstd", ";deflate",
}

const (
	// weakTagDetail is the error message for a GET whose If-Match contains the current ETag in its
	// weak form. A weak ETag never matches there (RFC 9110, section 13.1.1), because the client
	// could combine parts of two different representations.
	weakTagDetail = "If-Match contains the value's ETag as a weak ETag (prefixed with W/), so nothing was read. " +
		"Proxies weaken ETags when they compress responses. " +
		"Remove W/, or disable compression in the proxy (gzip off in nginx)."
	// foreignTagDetail is the error message for an If-Match with an ETag that no node has issued.
	foreignTagDetail = "If-Match contains %s, which is not a snakes ETag, so nothing was %s. " +
		"Send the ETag exactly as the node returned it; " +
		"a proxy or client library may have changed it."
)

// matchesTag reports whether If-Match or If-None-Match headers contain the strong ETag etag (RFC
// 9110, sections 13.1.1 and 13.1.2). If strong is true, weak tags in the headers do not match.
// Writes accept weak tags, contrary to the RFC. That is safe because a weakened tag still
// identifies exactly one version, so no update can be lost.
func matchesTag(headers []string, etag string, strong bool) bool {
	for _, rest := range headers {
		for rest = skipCommas(rest); rest != ""; rest = skipCommas(rest) {
			if rest[0] == '*' {
				return true
			}
			var tag string
			var isWeak bool
			tag, isWeak, rest = cutTag(rest)
			if isSameTag(tag, etag) && !(isWeak && strong) {
				return true
			}
		}
	}
	return false
}

// isSameTag reports whether two quoted tags identify the same write.
func isSameTag(a, b string) bool {
	if a == b {
		return true
	}
	v, errA := version.Parse(strings.Trim(a, `"`))
	w, errB := version.Parse(strings.Trim(b, `"`))
	return errA == nil && errB == nil && v.IsWriteBack() && v.IsSameWrite(w)
}

// findForeignTag returns the first tag in the headers that is not a snakes ETag, truncated for an
// error message, or "".
func findForeignTag(headers []string) string {
	for _, rest := range headers {
		for rest = skipCommas(rest); rest != "" && rest[0] != '*'; rest = skipCommas(rest) {
			var tag string
			tag, _, rest = cutTag(rest)
			current, _, _ := strings.Cut(strings.Trim(tag, `"`), "+") // see formatAllValuesTag
			if _, err := version.Parse(current); err != nil && current != noValue {
				return errkind.Truncate(tag)
			}
		}
	}
	return ""
}

func skipCommas(s string) string { return strings.TrimLeft(s, " \t,") }

// cutTag parses the tag at the start of s. It returns the tag in its original, quoted form, whether
// it was marked as weak, and the rest of s. It accepts unquoted tags, because users paste them that
// way.
func cutTag(s string) (tag string, isWeak bool, rest string) {
	s, isWeak = strings.CutPrefix(s, "W/")
	if strings.HasPrefix(s, `"`) {
		tag, rest, _ = strings.Cut(s[1:], `"`)
	} else {
		end := strings.IndexAny(s, " \t,")
		if end < 0 {
			end = len(s)
		}
		tag = s[:end]
		rest = s[end:]
	}
	if end := strings.IndexAny(tag, "-;"); end > 0 && slices.Contains(compressionSuffixes, tag[end:]) {
		tag = tag[:end]
	}
	return `"` + tag + `"`, isWeak, rest
}
