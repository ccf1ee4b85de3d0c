package api

import (
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/web"
	"github.com/protocol7/snakes/replication/version"
)

// Nodes send strong ETags, one for each version. Proxies that compress an answer change its ETag,
// and pass the changed one on when the client sends it back. So a changed ETag stands for the one
// that it was made of.

// compressed is what proxies append to the ETag of an answer that they compress: Apache httpd
// (DeflateAlterETag, BrotliAlterETag), Jetty (EtagUtils) and Traffic Server (its plugin compress),
// or programs like them. No ETag of a node has a dash or a semicolon.
var compressed = []string{"-gzip", "-br", "-zstd", "-deflate", "-df", "--gzip", "--br", "--zstd", "--deflate", ";gzip", ";br", ";zstd", ";deflate"}

const (
	// weakTagDetail is the text for a GET whose If-Match has the right ETag as a weak one. That never
	// matches (RFC 9110, section 13.1.1), because the client could put parts of two different
	// answers together.
	weakTagDetail = "If-Match contains the value's ETag as a weak ETag (prefixed with W/), so nothing was read. " +
		"Proxies weaken ETags when they compress responses. Remove W/, or disable compression in the proxy (gzip off in nginx)."
	// foreignTagDetail is the text for an If-Match with an ETag that is not from a node.
	foreignTagDetail = "If-Match contains %s, which is not a snakes ETag, so nothing was %s. Send the ETag exactly as the node returned it; " +
		"a proxy or client library may have changed it."
)

// matchesTag reports whether an If-Match or If-None-Match header names etag, which is a strong one
// (RFC 9110, sections 13.1.1 and 13.1.2). If strong is true, weak tags in the header do not count.
// They do for writes, although the RFC says otherwise: a weak tag was made of that of one version,
// so no write gets lost.
func matchesTag(headers []string, etag string, strong bool) bool {
	for _, rest := range headers {
		for rest = skipCommas(rest); rest != ""; rest = skipCommas(rest) {
			if rest[0] == '*' {
				return true
			}
			var tag string
			var isWeak bool
			tag, isWeak, rest = cutTag(rest)
			if tag == etag && !(isWeak && strong) {
				return true
			}
		}
	}
	return false
}

// findForeignTag returns the first tag in the headers that no node has sent, for a message, or "".
func findForeignTag(headers []string) string {
	for _, rest := range headers {
		for rest = skipCommas(rest); rest != "" && rest[0] != '*'; rest = skipCommas(rest) {
			var tag string
			tag, _, rest = cutTag(rest)
			current, _, _ := strings.Cut(strings.Trim(tag, `"`), "+") // that for all values of a key has more
			if _, err := version.Parse(current); err != nil && current != noValue {
				return web.Truncate(tag)
			}
		}
	}
	return ""
}

func skipCommas(s string) string { return strings.TrimLeft(s, " \t,") }

// cutTag returns the tag at the beginning of s as a node gave it, in quotes, whether it is a weak
// one now, and the rest of s. Tags may lack their quotes, as people paste them.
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
	if end := strings.IndexAny(tag, "-;"); end > 0 && slices.Contains(compressed, tag[end:]) {
		tag = tag[:end]
	}
	return `"` + tag + `"`, isWeak, rest
}
