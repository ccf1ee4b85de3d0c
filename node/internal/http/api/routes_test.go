package api

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/token"
)

// findRoute returns the description of the route for a method and a path with its variable, nil if
// there is none.
func findRoute(method, path string) *Route {
	i := slices.IndexFunc(routes, func(r Route) bool { return r.Path == path && slices.Contains(r.Methods, method) })
	if i < 0 {
		return nil
	}
	return &routes[i]
}

// example returns a path that the route is for.
func (r *Route) example() string {
	return strings.NewReplacer("{key}", "foo", "{number}", "9", "{member}", "node-b").Replace(r.Path)
}

func TestEachRouteNeedsTheRoleOfItsDescription(t *testing.T) {
	var pattern string
	var need token.Role
	n := webtest.Start(t, web.NewServer(web.NewMux(web.Config{Guard: func(w *web.Response, r *http.Request) error {
		pattern, need = w.Pattern, w.RequiredRole(r.Method, r)
		return errkind.ErrForbidden
	}}, new(API).Routes), nil).Server, nil)
	if len(routes) < 20 {
		t.Fatalf("got %d routes", len(routes))
	}
	for i := range routes {
		r := &routes[i]
		for _, method := range r.Methods {
			n.Request(method, r.example(), "")
			if found := findRoute(method, pattern); found != r || need != r.Role {
				t.Errorf("%s %s: found %+v, which needs %s, want %s, which needs %s", method, r.example(), found, need, r.Name, r.Role)
			}
		}
	}
}
