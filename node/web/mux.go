package web

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/node/internal/requestlog"
	"github.com/protocol7/snakes/node/internal/wire"
	"github.com/protocol7/snakes/node/metrics"
	"github.com/protocol7/snakes/replication"
)

// Config configures a Mux. The zero value works.
type Config struct {
	// Name returns the name of the node, for its answers; nil: it has none.
	Name func() string
	// AllowOrigin sets the headers of every answer that let a page of another site read it. If r
	// only asks for them, AllowOrigin answers it and returns true. nil: no page may.
	AllowOrigin func(w *Response, r *http.Request) (answered bool)
	// Guard returns why a request may not go on to its route, or nil; nil: all may.
	Guard func(w *Response, r *http.Request) error
	// NotFound returns the error for a request without a route. allow lists the methods that the
	// path has; empty: none. nil: a text that is true for any path.
	NotFound func(r *http.Request, allow string) error
	// RenderError answers with an error on a page if a person is to read it, and reports whether it
	// did; nil: all errors are sent as JSON.
	RenderError func(w *Response, r *http.Request, p wire.Problem) bool
	// Drained reports whether clients are to open their next connection at another node; nil:
	// never.
	Drained func() bool
	// OnShutdown calls f when the node stops, unless stop is called before. It ends streams, which
	// never end by themselves. nil: the node never stops.
	OnShutdown func(f func()) (stop func() bool)
	// StallTimeout is how long a client may take nothing of a stream or backup; 0: 10 s.
	StallTimeout time.Duration
	// Metrics counts all requests; nil: they are not counted.
	Metrics *metrics.Metrics
	// OverloadLog gets a line for each request that was refused with ErrOverloaded. The logger
	// should leave out repeated lines. nil: none.
	OverloadLog hclog.Logger
	// Log gets a line for each request at debug, and for each failure at warn or error; nil: none.
	Log hclog.Logger
}

// Mux routes HTTP requests to handlers. It also does what all requests have in common: ids, access,
// limits, errors, metrics and logs. It starts no goroutine. Safe for concurrent use.
type Mux struct {
	Config
	routeTable
	// Requests counts requests by method, path and status.
	Requests *metrics.HTTP
	// Refused is how many requests ended with ErrOverloaded.
	Refused   atomic.Uint64
	slowLines requestlog.LineLimiter
}

// NewMux returns a Mux with the routes of several packages, each of which registers its own. The
// first path that matches that of a request counts, so the most frequent ones should come first.
func NewMux(config Config, routes ...func(HandleFunc)) *Mux {
	if config.Name == nil {
		config.Name = func() string { return "" }
	}
	if config.NotFound == nil {
		config.NotFound = notFound
	}
	if config.Drained == nil {
		config.Drained = func() bool { return false }
	}
	if config.OnShutdown == nil {
		config.OnShutdown = func(func()) func() bool { return func() bool { return true } }
	}
	if config.Metrics == nil {
		config.Metrics = metrics.New("")
	}
	config.StallTimeout = cmp.Or(config.StallTimeout, defaultStallTimeout)
	config.OverloadLog = cmp.Or(config.OverloadLog, hclog.NewNullLogger())
	config.Log = cmp.Or(config.Log, hclog.NewNullLogger())
	m := &Mux{Config: config, routeTable: newRouteTable(routes)}
	m.Requests = m.Metrics.NewHTTP(slices.Collect(maps.Keys(m.routes)))
	return m
}

func notFound(_ *http.Request, allow string) error {
	if allow == "" {
		return errkind.Errorf(errkind.ErrNoResource, "This path does not exist.")
	}
	return errkind.Errorf(errkind.ErrMethod, "This path allows %s.", allow)
}

// ServeHTTP implements http.Handler.
func (m *Mux) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	m.Respond(rw, r, m.serveRequest)
}

// Respond has h answer r, and does what all requests have in common.
func (m *Mux) Respond(rw http.ResponseWriter, r *http.Request, h Handler) {
	w := &Response{ResponseWriter: rw, ID: requestID(r.Header), mux: m, Pattern: m.findPattern(r)}
	defer m.finishRequest(w, r, time.Now())
	if r.ContentLength != 0 {
		w.extendReadDeadline() // also for a body that no handler reads
	}
	w.Set("X-Request-Id", w.ID)
	w.Set("Snakes-Node", m.Name())
	// Otherwise caches may serve an answer with Last-Modified again without asking.
	w.Set("Cache-Control", "no-cache")
	w.conn = connOf(r)
	if (m.Drained() || w.conn.IsAboveLimit()) && !IsPeer(r) {
		w.Set("Connection", "close") // load balancers open the next connection at another node
	}
	if m.AllowOrigin != nil && m.AllowOrigin(w, r) {
		return
	}
	if err := h(w, r); err != nil {
		m.sendError(w, r, err)
	}
}

// serveRequest has the handler of its route answer r, if r may pass.
func (m *Mux) serveRequest(w *Response, r *http.Request) error {
	if w.conn.IsAboveLimit() && !IsVital(r) {
		return errkind.Errorf(errkind.ErrOverloaded, "This node has reached its connection limit. Retry later or on another member.")
	}
	if m.Guard != nil {
		if err := m.Guard(w, r); err != nil {
			return err
		}
	}
	if err := w.checkAbandoned(r); err != nil {
		return err
	}
	return w.Serve(r)
}

// checkAbandoned returns ErrAbandoned if r may write and its client has given up on it, see
// [Interruptions]. Writes between nodes have a version already, so they are harmless at any time.
func (w *Response) checkAbandoned(r *http.Request) error {
	if r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions || IsPeer(r) {
		return nil
	}
	return w.conn.CheckAbandoned()
}

// finishRequest releases what the request has reserved, turns a panic into an answer, and logs the
// request.
func (m *Mux) finishRequest(w *Response, r *http.Request, started time.Time) {
	defer m.logRequest(w, r, started)
	w.memory.release()
	switch p := recover(); {
	case p == nil:
	case p == http.ErrAbortHandler:
		panic(p)
	default:
		m.Log.Error("panic in handler", "panic", p, "request_id", w.ID, "stack", string(debug.Stack()))
		if w.status != 0 {
			panic(http.ErrAbortHandler) // the client must not take half an answer for the whole
		}
		m.sendError(w, r, errkind.ErrInternal)
	}
}

// sendError answers r with the problem for err. Nothing may have been written to w before.
func (m *Mux) sendError(w *Response, r *http.Request, err error) {
	w.Err = err
	w.Quiet = r.Context().Err() != nil || errkind.IsExpected(err) // the client may have left
	if errors.Is(err, errkind.ErrOverloaded) {
		m.CountOverload()
	}
	if e, ok := errors.AsType[*replication.QuorumError](err); ok {
		w.SetAcks(e.Receipt)
	}
	if errkind.IsRetryable(err, r.Method != http.MethodGet && r.Method != http.MethodHead) {
		w.Header().Set("Retry-After", "1")
	}
	if errors.Is(err, errkind.ErrPlainHTTP) {
		// The client has the wrong scheme and expects no JSON. It gets the text of net/http.
		w.Header().Set("Connection", "close")
		w.SendEarly(r, Status(err), PlainText, []byte(errkind.Detail(err)+"\n"))
		return
	}
	p := newProblem(err, r.Method)
	p.Node = m.Name()
	p.RequestID = w.ID
	if m.RenderError != nil && m.RenderError(w, r, p) {
		return
	}
	w.SendEarly(r, p.Status, "application/problem+json", EncodeLine(p))
}

// CountOverload counts a request that was refused with ErrOverloaded, in whatever protocol it came.
func (m *Mux) CountOverload() {
	m.Refused.Add(1)
	m.OverloadLog.Warn("rejecting requests because of overload: too many requests, too much data or too many connections")
}
