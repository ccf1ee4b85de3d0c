package api

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/token"
)

const (
	app  = "https://app.example.com"
	evil = "https://evil.example"
)

// mayUse reports whether a browser would let a page from origin send the request and read the
// response. It follows the Fetch standard.
func mayUse(n *webtest.Node, origin, what string) bool {
	n.T.Helper()
	method, path, _ := strings.Cut(what, " ")
	preflight := n.Request("OPTIONS", path, "", "Origin", origin, "Access-Control-Request-Method", method, "Access-Control-Request-Headers", "authorization,traceparent", "Sec-Fetch-Site", "cross-site")
	h := preflight.Header
	allowed := preflight.StatusCode/100 == 2 && h.Get("Access-Control-Allow-Origin") == origin && h.Get("Access-Control-Allow-Methods") == method && h.Get("Access-Control-Allow-Headers") == "authorization,traceparent"
	answer := n.Request(method, path, "", "Origin", origin, "Authorization", "Bearer token-of-the-operators", "Sec-Fetch-Site", "cross-site")
	readable := answer.Header.Get("Access-Control-Allow-Origin") == origin
	if allowed != readable {
		n.T.Errorf("%s from %s: the preflight allows it: %v, and the answer may be read: %v", what, origin, allowed, readable)
	}
	if refused := answer.StatusCode == http.StatusForbidden; !readable && method != http.MethodGet && !refused {
		n.T.Errorf("%s from %s: got %d, want 403", what, origin, answer.StatusCode)
	}
	for _, h := range []http.Header{preflight.Header, answer.Header} {
		if got := h.Get("Access-Control-Allow-Credentials"); got != "" {
			n.T.Errorf("%s from %s: credentials are allowed: %q", what, origin, got)
		}
	}
	return allowed
}

// TestPagesOfSitesThatAreAllowedUseKeysAndNothingElse goes through all routes, also those that are
// added later.
func TestPagesOfSitesThatAreAllowedUseKeysAndNothingElse(t *testing.T) {
	for name, list := range map[string][]string{"one": {app}, "all": {"*"}, "none": nil} {
		config, _ := fakes()
		var err error
		if config.Origins, err = ParseOrigins(list); err != nil {
			t.Fatal(err)
		}
		set, err := token.Parse([]byte("admin token-of-the-operators"))
		if err != nil {
			t.Fatal(err)
		}
		config.LookupToken = set.Lookup
		n := start(t, config)
		for _, route := range routes {
			path := strings.NewReplacer("{key}", "foo", "{number}", "9", "{member}", idB).Replace(route.Path)
			if strings.HasSuffix(path, "/events") || strings.HasSuffix(path, "/watch") {
				path += "?follow=never" // rejected, so the request does not stream forever
			}
			if strings.HasSuffix(path, "/profile") {
				path += "?seconds=0" // likewise
			}
			for _, method := range route.Methods {
				if method == http.MethodOptions || method == http.MethodHead {
					continue
				}
				what := method + " " + path
				if got, want := mayUse(n, app, what), list != nil && route.Role < token.Admin; got != want {
					t.Errorf("allowed are %s: %s from %s: got %v, want %v", name, what, app, got, want)
				}
				if got, want := mayUse(n, evil, what), name == "all" && route.Role < token.Admin; got != want {
					t.Errorf("allowed are %s: %s from %s: got %v, want %v", name, what, evil, got, want)
				}
			}
		}
		for _, what := range []string{"POST /-/ui/value", "POST /-/ui/delete", "POST /-/peer/fetch"} {
			if mayUse(n, app, what) {
				t.Errorf("allowed are %s: %s is", name, what)
			}
		}
	}
}

// A script that may not read an error response sees a network error instead.
func TestPagesMayReadWhatIsRefusedBeforeItsRoute(t *testing.T) {
	config, _ := fakes()
	config.Origins, _ = ParseOrigins([]string{app})
	config.TLS = true
	if got := start(t, config).Request("GET", "/foo", "", "Origin", app); got.StatusCode != 400 || got.Header.Get("Access-Control-Allow-Origin") != app {
		t.Errorf("without TLS: got %d %v, want 400 that the page may read", got.StatusCode, got.Header)
	}
}

func TestAnswersVaryWithTheOriginWhereSomeAreAllowed(t *testing.T) {
	config, _ := fakes()
	config.Origins, _ = ParseOrigins([]string{app})
	n := start(t, config)
	for _, headers := range [][]string{nil, {"Origin", app}, {"Origin", evil}} {
		for path, want := range map[string]string{"/foo": "Origin", "/": "Origin, Accept", "/-/members": "Origin"} {
			if got := strings.Join(n.Request("GET", path, "", headers...).Header.Values("Vary"), ", "); got != want {
				t.Errorf("GET %s with %v: got Vary %q, want %q", path, headers, got, want)
			}
		}
	}
}

// A documented response header is useless to a page unless CORS exposes it.
func TestPagesMayReadAllHeadersOfAnswers(t *testing.T) {
	always := []string{"Cache-Control", "Content-Language", "Content-Length", "Content-Type", "Expires", "Last-Modified", "Pragma"} // CORS-safelisted
	readable := append(always, strings.Split(exposedHeaders, ", ")...)
	for _, route := range routes {
		for _, answer := range route.Responses {
			for _, name := range answer.Header {
				if !slices.Contains(readable, name) {
					t.Errorf("%s answers with %s, which pages cannot read", route.Name, name)
				}
			}
		}
	}
}

func TestOriginsAreTakenAsPeopleWriteThem(t *testing.T) {
	for given, want := range map[string]string{
		"https://app.example.com":               "https://app.example.com",
		"https://App.Example.com/":              "https://app.example.com",
		"https://app.example.com:443":           "https://app.example.com",
		"http://app.example.com:443":            "http://app.example.com:443",
		"http://localhost:3000, http://a.local": "http://localhost:3000 http://a.local",
		"http://[::1]:80":                       "http://[::1]",
		"capacitor://localhost":                 "capacitor://localhost",
		"app.example.com":                       "is not an origin",
		"localhost:3000":                        "is not an origin",
		"https://app.example.com/page":          "is not an origin",
		"https://":                              "is not an origin",
		"":                                      "is not an origin",
		"null":                                  "null is not allowed",
		"https://*.example.com":                 "use * alone to allow all origins, or list each",
		"https://bücher.example":                "a different form",
	} {
		o, err := ParseOrigins([]string{given})
		if err != nil && !strings.Contains(err.Error(), want) || err == nil && strings.Join(o, " ") != want {
			t.Errorf("%q: got %q, %v; want %q", given, o, err, want)
		}
	}
}
