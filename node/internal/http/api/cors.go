package api

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/node/token"
)

// Origins lists the web origins whose pages may access keys from a browser, in the form that
// browsers send in the Origin header.
//
// The node implements the CORS protocol (https://fetch.spec.whatwg.org/#http-cors-protocol). It
// never allows ambient credentials such as cookies, so a page has to send its token explicitly.
type Origins []string

// allOrigins is the wildcard that allows every origin.
const allOrigins = "*"

// ParseOrigins parses and normalizes origins. Each element of texts may be a comma-separated list.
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

// parseOrigin normalizes an origin to the form that browsers send. See
// https://html.spec.whatwg.org/multipage/browsers.html#ascii-serialisation-of-an-origin.
func parseOrigin(given string) (string, error) {
	u, err := url.Parse(given)
	switch {
	case given == allOrigins:
		return given, nil
	case given == "null":
		return "", errors.New("null is not allowed, because local files and any web page can claim that origin; " +
			"serve the page over HTTP and allow its origin")
	case err != nil, u.Scheme == "", u.Hostname() == "",
		u.User != nil, strings.Trim(u.Path, "/") != "", u.RawQuery != "", u.Fragment != "":
		return "", fmt.Errorf("%q is not an origin; use a scheme, a host and an optional port, "+
			"such as https://app.example.com or http://localhost:3000", text.HidePassword(given))
	case strings.Contains(u.Host, "*"):
		return "", fmt.Errorf("%q contains a wildcard; use * alone to allow all origins, or list each origin", given)
	case strings.ContainsFunc(u.Host, func(c rune) bool { return c > '~' }):
		return "", fmt.Errorf("%q contains characters that browsers send in a different form; "+
			"use the value of location.origin from the browser console", given)
	}
	host := strings.ToLower(u.Host)
	if port := u.Port(); port == "" || u.Scheme == "http" && port == "80" || u.Scheme == "https" && port == "443" {
		host = strings.TrimSuffix(strings.TrimSuffix(host, port), ":")
	}
	return u.Scheme + "://" + host, nil
}

// All reports whether every origin is allowed.
func (o Origins) All() bool { return slices.Contains(o, allOrigins) }

func (o Origins) allowsOrigin(origin string) bool { return o.All() || slices.Contains(o, origin) }

// exposedHeaders are the response headers that pages may read, in addition to those that CORS
// always allows.
var exposedHeaders = strings.Join([]string{
	"Allow", "Content-Location", "Date", "ETag", "Link", "Location", "Retry-After",
	"Snakes-Acks", "Snakes-Node", "Snakes-Seen", "WWW-Authenticate", "X-Request-Id",
}, ", ")

// preflightSeconds is how long a browser may cache a preflight response. Two hours is the maximum
// that Chromium accepts.
const preflightSeconds = "7200"

// AllowOrigin sets the CORS response headers if r comes from an allowed origin. If r is an allowed
// preflight request, which carries no token, AllowOrigin also responds to it and returns true. A
// preflight that is not allowed is handled like any other OPTIONS request, and the browser treats
// the missing headers as a denial.
func (g *Guard) AllowOrigin(w *web.Response, r *http.Request) (answered bool) {
	if len(g.Origins) == 0 || web.IsPeer(r) {
		return false
	}
	h := w.Header()
	h.Add("Vary", "Origin") // even without an Origin, or a cache could serve this response to a page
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

// allowsPage reports whether r comes from an origin that may use this method and path. The web UI
// and requests that need the admin role are never available to other origins.
func (g *Guard) allowsPage(w *web.Response, r *http.Request, method string) bool {
	origin := r.Header.Get("Origin")
	if origin == "" || !g.Origins.allowsOrigin(origin) {
		return false
	}
	return !web.IsPeer(r) && !IsPage(r) && w.RequiredRole(method, r) < token.Admin
}
