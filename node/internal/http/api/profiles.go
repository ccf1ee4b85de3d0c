package api

import (
	"bytes"
	"cmp"
	"net/http"
	"runtime/pprof"
	"strconv"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/node/token"
)

const (
	defaultProfileSeconds = "30"
	maxProfileSeconds     = 300
)

// profileRoutes have the paths of net/http/pprof. That package is not used, because importing it would register its
// handlers in the http.DefaultServeMux of a program that embeds a node.
var profileRoutes = []Route{
	{
		Name:        "getCPUProfile",
		Path:        "/-/debug/pprof/profile",
		Methods:     []string{http.MethodGet},
		Role:        token.Admin,
		Summary:     "record a CPU profile of this node",
		Description: "Only one can run at a time. A drain or stop shortens it.",
		Query: []Parameter{{
			Name: "seconds", Description: "the duration, up to 300 (default 30)",
			Schema: schema{"type": "integer", "minimum": 1, "maximum": maxProfileSeconds},
		}},
		Responses: profileResponse,
		Errors:    []string{"conflict"},
		serve:     (*API).getCPUProfile,
	},
	snapshotRoute("getHeapProfile", "heap", "get a profile of the memory that this node uses"),
	snapshotRoute("getAllocationProfile", "allocs", "get a profile of this node's allocations since its start"),
	snapshotRoute("getGoroutineProfile", "goroutine", "get a profile of this node's goroutines"),
	snapshotRoute("getGoroutineLeakProfile", "goroutineleak",
		"get a profile of this node's permanently blocked goroutines, after a garbage collection"),
}

var profileResponse = okResponse("the profile, for `go tool pprof`", anyBody)

// snapshotRoute returns the route for a profile that needs no recording period.
func snapshotRoute(name, profile, summary string) Route {
	return Route{
		Name:      name,
		Path:      "/-/debug/pprof/" + profile,
		Methods:   []string{http.MethodGet},
		Role:      token.Admin,
		Summary:   summary,
		Responses: profileResponse,
		serve: func(_ *API, w *web.Response, _ *http.Request, _ arguments) error {
			var out bytes.Buffer
			if err := pprof.Lookup(profile).WriteTo(&out, 0); err != nil {
				return err
			}
			return w.Send(http.StatusOK, binaryType, out.Bytes())
		},
	}
}

func (a *API) getCPUProfile(w *web.Response, r *http.Request, args arguments) error {
	text := args.get("seconds")
	seconds, err := strconv.Atoi(cmp.Or(text, defaultProfileSeconds))
	if err != nil || seconds < 1 || seconds > maxProfileSeconds {
		return errkind.Errorf(errkind.ErrBadParameter, "seconds must be an integer from 1 to %d, not %q.",
			maxProfileSeconds, errkind.Truncate(text))
	}
	w.IsWaiting = true
	ctx, done := w.WaitContext(r)
	defer done()
	var out bytes.Buffer
	if pprof.StartCPUProfile(&out) != nil {
		return errkind.ErrProfiling
	}
	_ = sleep.For(ctx, time.Duration(seconds)*time.Second) // a shorter profile is valid, and states its duration
	pprof.StopCPUProfile()
	return w.Send(http.StatusOK, binaryType, out.Bytes())
}
