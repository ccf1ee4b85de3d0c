package web

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/errkind"
)

// PeerPath is the beginning of all paths for requests between nodes.
const PeerPath = "/-/peer/"

// IsPeer reports whether r is for a path between nodes.
func IsPeer(r *http.Request) bool { return strings.HasPrefix(Path(r), PeerPath) }

// Path returns the path of r as the client sent it, neither cleaned nor decoded. It begins with a
// slash, except for the request targets "*" and "host:port", and for an absolute one without a
// path.
func Path(r *http.Request) string {
	target, _, _ := strings.Cut(r.RequestURI, "?")
	if strings.HasPrefix(target, "/") {
		return target
	}
	_, rest, isAbsolute := strings.Cut(target, "://")
	if !isAbsolute {
		return target
	}
	slash := strings.IndexByte(rest, '/')
	if slash < 0 {
		return ""
	}
	return rest[slash:]
}

// WantsHTML reports whether a browser sent r to show the answer as a page.
func WantsHTML(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept"), "text/html") }

// ParseQuery returns the query parameters of r. A parameter that is not among known, or is there
// twice, is an error: a misspelled level must not mean the default one. "_" has no meaning for reads.
func ParseQuery(r *http.Request, known ...string) (map[string]string, error) {
	if r.URL.RawQuery == "" {
		return nil, nil
	}
	values := make(map[string]string)
	for pair := range strings.SplitSeq(r.URL.RawQuery, "&") {
		if pair == "" {
			continue
		}
		name, value, _ := strings.Cut(pair, "=")
		if name == "_" && (r.Method == http.MethodGet || r.Method == http.MethodHead) { // jQuery adds it against caches
			continue
		}
		name, nameErr := url.QueryUnescape(name)
		value, valueErr := url.QueryUnescape(value)
		if nameErr != nil || valueErr != nil {
			return nil, errkind.Errorf(errkind.ErrBadParameter, "The query string contains an invalid percent-encoding.")
		}
		if _, repeated := values[name]; repeated {
			return nil, errkind.Errorf(errkind.ErrBadParameter, "The parameter %q is given more than once.", Truncate(name))
		}
		if !slices.Contains(known, name) {
			hint := ""
			if len(known) > 0 {
				hint = "; supported parameters: " + strings.Join(known, ", ")
			}
			return nil, errkind.Errorf(errkind.ErrBadParameter, "Unknown parameter %q for %s on this path%s.", Truncate(name), r.Method, hint)
		}
		values[name] = value
	}
	return values, nil
}

// Truncate returns the beginning of what a client sent, to be quoted in an answer.
func Truncate(s string) string {
	if len(s) > 40 {
		return s[:40] + "..."
	}
	return s
}

// IsPrintable reports whether s is printable ASCII, blanks included.
func IsPrintable(s string) bool {
	return !strings.ContainsFunc(s, func(c rune) bool { return c < ' ' || c > '~' })
}

// vitalPaths answer how a node is doing.
var vitalPaths = []string{"/-/healthy", "/-/ready", "/-/members", "/-/metrics"}

// IsVital reports whether r is served however many connections there are: it comes from another
// node, or asks how this one is doing.
func IsVital(r *http.Request) bool {
	return IsPeer(r) || r.Method == http.MethodGet && slices.Contains(vitalPaths, Path(r)) || r.Method == http.MethodOptions && Path(r) == "/"
}
