package web

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
)

// IsPeer reports whether the path of r starts with wire.PeerPath. It does not authenticate the sender.
func IsPeer(r *http.Request) bool { return strings.HasPrefix(Path(r), wire.PeerPath) }

// Path returns the path of r as the client sent it, neither cleaned nor decoded. It starts with a
// slash, except for the request targets "*" and "host:port", and for an absolute URL without a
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

// WantsHTML reports whether r accepts HTML, as when a browser navigates to the URL.
func WantsHTML(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept"), "text/html") }

// ParseQuery returns the query parameters of r. A repeated parameter, or one that is not in known,
// is an error, so that a misspelled consistency level does not silently select the default. Reads
// ignore the parameter "_", which jQuery adds to bypass caches.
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
		if name == "_" && (r.Method == http.MethodGet || r.Method == http.MethodHead) {
			continue
		}
		name, nameErr := url.QueryUnescape(name)
		value, valueErr := url.QueryUnescape(value)
		if nameErr != nil || valueErr != nil {
			return nil, errkind.Errorf(errkind.ErrBadParameter,
				"The query string contains an invalid percent-encoding.")
		}
		if _, repeated := values[name]; repeated {
			return nil, errkind.Errorf(errkind.ErrBadParameter,
				"The parameter %q is given more than once.", errkind.Truncate(name))
		}
		if !slices.Contains(known, name) {
			hint := ""
			if len(known) > 0 {
				hint = "; supported parameters: " + strings.Join(known, ", ")
			}
			return nil, errkind.Errorf(errkind.ErrBadParameter,
				"Unknown parameter %q for %s on this path%s.", errkind.Truncate(name), r.Method, hint)
		}
		values[name] = value
	}
	return values, nil
}

// vitalPaths report the state of a node.
var vitalPaths = []string{"/-/healthy", "/-/ready", "/-/members", "/-/metrics"}

// IsVital reports whether r is served even above the connection limit. That applies to requests
// between nodes, health checks and monitoring.
func IsVital(r *http.Request) bool {
	switch {
	case IsPeer(r):
		return true
	case r.Method == http.MethodGet:
		return slices.Contains(vitalPaths, Path(r))
	}
	return r.Method == http.MethodOptions && Path(r) == "/"
}
