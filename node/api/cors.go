package api

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/node/web"
)

// Origins are the sites whose pages may use keys from a browser, as browsers write them.
//
// Browsers ask by the CORS protocol, https://fetch.spec.whatwg.org/#http-cors-protocol. No answer
// allows credentials, which browsers send by themselves, such as cookies. A page has to send a
// token of its own.
type Origins []string

// allOrigins stands for all sites.
const allOrigins = "*"

// ParseOrigins returns the origins in texts. Each text has one or more, with commas between them.
func ParseOrigins(texts []string) (origins Origins, err error) {
	for _, list := range texts {
		for text := range strings.SplitSeq(list, ",") {
			origin, err := parseOrigin(strings.TrimSpace(text))
			if err != nil {
				return nil, err
			}
			origins = append(origins, origin)
		}
	}
	return origins, nil
}

// parseOrigin returns an origin as browsers write it:
// https://html.spec.whatwg.org/multipage/browsers.html#ascii-serialisation-of-an-origin.
func parseOrigin(text string) (string, error) {
	u, err := url.Parse(text)
	switch {
	case text == allOrigins:
		return text, nil
	case text == "null":
		return "", errors.New("null is not allowed, because local files and any web page can claim that origin; serve the page over HTTP and allow its origin")
	case err != nil || u.Scheme == "" || u.Hostname() == "" || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "":
		return "", fmt.Errorf("%q is not an origin; use a scheme, a host and an optional port, such as https://app.example.com or http://localhost:3000", text)
	case strings.Contains(u.Host, "*"):
		return "", fmt.Errorf("%q contains a wildcard; use * alone to allow all origins, or list each origin", text)
	case strings.ContainsFunc(u.Host, func(c rune) bool { return c > '~' }):
		return "", fmt.Errorf("%q contains characters that browsers send in a different form; use the value of location.origin from the browser console", text)
	}
	host := strings.ToLower(u.Host)
	if port := u.Port(); port == "" || u.Scheme == "http" && port == "80" || u.Scheme == "https" && port == "443" {
		host = strings.TrimSuffix(strings.TrimSuffix(host, port), ":")
	}
	return u.Scheme + "://" + host, nil
}

// All reports whether the pages of all sites may use keys.
func (o Origins) All() bool { return slices.Contains(o, allOrigins) }

func (o Origins) allowsOrigin(origin string) bool { return o.All() || slices.Contains(o, origin) }

// exposedHeaders are the headers of answers that pages may read besides those that CORS always
// allows.
var exposedHeaders = strings.Join([]string{
	"Allow", "Content-Location", "Date", "ETag", "Location", "Retry-After", "Snakes-Acks", "Snakes-Node", "Snakes-Seen", "WWW-Authenticate", "X-Request-Id",
}, ", ")

// preflightSeconds is how long a browser may cache the answer to a preflight: two hours, the most
// that Chromium accepts.
const preflightSeconds = "7200"

// AllowOrigin lets a page of another site read the answer to r if it may send r. It answers a CORS
// preflight, by which a browser asks that before, and reports whether it did. A preflight has no
// token. If the page may not send the request, the browser gets the answer of any other OPTIONS
// request, which means no.
func (g *Guard) AllowOrigin(w *web.Response, r *http.Request) (answered bool) {
	if len(g.Origins) == 0 || web.IsPeer(r) {
		return false
	}
	h := w.Header()
	h.Add("Vary", "Origin") // also without an Origin, or a cache would give that answer to a page
	method := r.Header.Get("Access-Control-Request-Method")
	isPreflight := r.Method == http.MethodOptions && method != ""
	if !isPreflight {
		method = r.Method
	}
	if !g.allowsPage(w, r, method) {
		return false
	}
	h.Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
	h.Set("Access-Control-Expose-Headers", exposedHeaders)
	if !isPreflight {
		return false
	}
	h.Set("Access-Control-Allow-Methods", method)
	if names := r.Header.Values("Access-Control-Request-Headers"); len(names) > 0 {
		h.Set("Access-Control-Allow-Headers", strings.Join(names, ", "))
	}
	h.Set("Access-Control-Max-Age", preflightSeconds)
	w.WriteHeader(http.StatusNoContent)
	return true
}

// allowsPage reports whether r comes from a page that may send requests with this method for this
// path. No page of another site may use the operator's page, nor requests that need an admin.
func (g *Guard) allowsPage(w *web.Response, r *http.Request, method string) bool {
	origin := r.Header.Get("Origin")
	return origin != "" && g.Origins.allowsOrigin(origin) && !web.IsPeer(r) && !IsPage(r) && w.RequiredRole(method, r) < token.Admin
}
