package web

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/gorilla/mux"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/token"
)

// Handler responds to a request, or returns an error without having written anything.
type Handler func(w *Response, r *http.Request) error

// HandleFunc registers the handler of a path for some methods, and the minimum role that these
// requests need. The path is exact, except that one segment may be a variable in braces, as in
// "/-/inspect/{key}".
type HandleFunc func(path string, role token.Role, h Handler, methods ...string)

// KeyPath is the pattern for keys. It matches every path except "/" and those under "/-/".
const KeyPath = "/{key}"

// routeTable holds the routes of a Mux. It is immutable.
type routeTable struct {
	// router maps a path to its pattern, which is the name of the matching route.
	router *mux.Router
	// routes is indexed by pattern and method.
	routes map[string]map[string]route
}

type route struct {
	role    token.Role
	handler Handler
}

func newRouteTable(registers []func(HandleFunc)) routeTable {
	// SkipClean and UseEncodedPath make the router match paths exactly as they were sent.
	t := routeTable{mux.NewRouter().SkipClean(true).UseEncodedPath(), make(map[string]map[string]route)}
	for _, register := range registers {
		register(func(pattern string, role token.Role, h Handler, methods ...string) {
			if t.routes[pattern] == nil {
				t.routes[pattern] = make(map[string]route)
				t.addPattern(pattern)
			}
			for _, method := range methods {
				t.routes[pattern][method] = route{role, h}
			}
		})
	}
	return t
}

func (t *routeTable) addPattern(pattern string) {
	added := t.router.NewRoute().Name(pattern)
	if pattern != KeyPath {
		added.Path(strings.Replace(pattern, "{key}", "{key:.+}", 1)) // keys may have slashes
		return
	}
	// A regular expression would double the time spent on routing.
	added.MatcherFunc(func(r *http.Request, _ *mux.RouteMatch) bool {
		path := Path(r)
		return len(path) > 1 && path[0] == '/' && !strings.HasPrefix(path, "/-/")
	})
}

// findPattern returns the pattern that matches the path of r, or "" if there is none.
func (t *routeTable) findPattern(r *http.Request) string {
	if Path(r) == "" { // "GET http://host:port"
		return "/"
	}
	if rest, found := strings.CutPrefix(Path(r), RedisPath+"/"); found && rest != "" && !strings.Contains(rest, "/") {
		return RedisPath + "/{number}" // for a single command, the router's regular expressions would be noticeable
	}
	var match mux.RouteMatch
	if !t.router.Match(r, &match) {
		return ""
	}
	return match.Route.GetName()
}

// requiredRole returns the role that a request needs. If it has no route, that is the highest role
// that a similar request could need.
func (t *routeTable) requiredRole(method, path, pattern string) token.Role {
	if found := t.routes[pattern][method]; found.handler != nil {
		return found.role
	}
	switch {
	case method == http.MethodOptions: // it describes the other methods
		return t.requiredRole(http.MethodGet, path, pattern)
	case method == http.MethodGet, method == http.MethodHead, isRedisPath(path):
		return token.Read
	case strings.HasPrefix(path+"/", "/-/"):
		return token.Admin
	}
	return token.Write
}

// RequiredRole returns the role that a client needs to send r with the given method. If the path
// has unnecessary escapes, the higher role of the escaped and the decoded path applies.
func (w *Response) RequiredRole(method string, r *http.Request) token.Role {
	need := w.mux.requiredRole(method, Path(r), w.Pattern)
	if path := r.URL.Path; r.URL.RawPath != "" {
		plain := &http.Request{URL: &url.URL{Path: path}, RequestURI: path}
		need = max(need, w.mux.requiredRole(method, path, w.mux.findPattern(plain)))
	}
	return need
}

// Serve calls the handler of r's route.
func (w *Response) Serve(r *http.Request) error {
	routes := w.mux.routes[w.Pattern]
	if serve := routes[r.Method].handler; serve != nil {
		return serve(w, r)
	}
	methods := []string{
		http.MethodGet, http.MethodHead, http.MethodPut, http.MethodPost, http.MethodDelete, http.MethodOptions,
	}
	methods = slices.DeleteFunc(methods, func(method string) bool { return routes[method].handler == nil })
	allow := strings.Join(methods, ", ")
	err := w.mux.NotFound(r, allow)
	if errors.Is(err, errkind.ErrMethod) {
		w.Header().Set("Allow", allow)
	}
	return err
}
