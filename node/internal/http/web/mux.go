package web

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/frontend/inprocess"
	"github.com/protocol7/snakes/node/internal/frontend/requestlog"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
)

// Config configures a Mux. All fields are optional.
type Config struct {
	// Name returns the name of the node, which every response includes.
	Name func() string
	// AllowOrigin sets the CORS headers of a response. If r is a preflight request, it also
	// responds and returns true. By default, no other origin is allowed.
	AllowOrigin func(w *Response, r *http.Request) (answered bool)
	// Guard returns an error if a request must not reach its handler. By default, all requests
	// pass.
	Guard func(w *Response, r *http.Request) error
	// Applications identifies the holders of the tokens that Guard finds.
	Applications *backpressure.Applications
	// NotFound returns the error for a request without a route. allow lists the methods that the
	// path supports, and is empty for an unknown path. The default returns a generic message.
	NotFound func(r *http.Request, allow string) error
	// RenderError may send an error as an HTML page, and reports whether it did. By default, all
	// errors are sent as JSON.
	RenderError func(w *Response, r *http.Request, p wire.Problem, err error) bool
	// Drained reports whether clients should move to another node. Each response then closes its
	// connection.
	Drained func() bool
	// OnShutdown arranges for f to be called when streams must close, unless stop is called first.
	// Without it, a stream stays open until its client disconnects.
	OnShutdown func(f func()) (stop func() bool)
	// StallTimeout is how long a client may read nothing of a stream or backup. The default is 10
	// s.
	StallTimeout time.Duration
	// Metrics counts all requests.
	Metrics *metrics.Metrics
	// OnOverload is called for each request that is rejected because of overload.
	OnOverload func()
	// Log receives a debug line for each request, and a warning or error for each failure.
	Log hclog.Logger
	// OnPanic, if not nil, is called for each recovered panic.
	OnPanic func()
}

// Mux routes HTTP requests to handlers. It also handles request ids, access control, limits,
// errors, metrics and logging for all routes. It starts no goroutine, and is safe for concurrent
// use.
type Mux struct {
	Config
	routeTable
	// Requests counts requests by method, path and status.
	Requests  *metrics.HTTP
	slowLines requestlog.LineLimiter

	isEnding atomic.Bool // set by EndKeepAlive
	// proxiedUntil is when HasProxy becomes false, as a time since created.
	proxiedUntil atomic.Int64
	created      time.Time    // the origin of keptUntil
	keptUntil    atomic.Int64 // the time.Duration until which clients may rely on their connections
}

// NewMux returns a Mux with the routes that the given functions register. Paths are matched in
// order of registration, so the most frequent ones should come first.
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
	config.Log = cmp.Or(config.Log, hclog.NewNullLogger())
	m := &Mux{Config: config, routeTable: newRouteTable(routes), created: time.Now()}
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

// Respond serves r with h, bypassing the guard and the route's handler. It adds the common headers,
// sends the error that h returns, and logs the request.
func (m *Mux) Respond(rw http.ResponseWriter, r *http.Request, h Handler) {
	w := &Response{ResponseWriter: rw, ID: requestID(r.Header), mux: m, Pattern: m.findPattern(r)}
	defer m.finishRequest(w, r, time.Now())
	if _, isRead := r.Body.(readBody); r.ContentLength != 0 && !isRead {
		w.extendReadDeadline() // even if no handler reads the body
	}
	w.Set("X-Request-Id", w.ID)
	w.Set("Snakes-Node", m.Name())
	// Otherwise a cache may reuse a response with Last-Modified without revalidating it.
	w.Set("Cache-Control", "no-cache")
	w.conn = connOf(r)
	if r.Header["X-Forwarded-For"] != nil {
		m.proxiedUntil.Store(int64(time.Since(m.created) + 2*time.Second))
	}
	switch {
	case IsPeer(r):
	case m.isEnding.Load() || m.Drained() || w.conn.IsAboveLimit():
		w.Set("Connection", "close") // a load balancer then reconnects to another node
	case !r.Close:
		defer func() { m.keptUntil.Store(int64(time.Since(m.created) + wire.KeepAliveTime)) }()
	}
	if m.AllowOrigin != nil && m.AllowOrigin(w, r) {
		return
	}
	if err := h(w, r); err != nil {
		m.sendError(w, r, err)
	}
}

// EndKeepAlive makes each further response close its connection, and waits until clients no longer
// rely on their idle connections. If [Server.Drain] closed one just as a write was sent, the client
// could not know whether that write was executed.
func (m *Mux) EndKeepAlive(ctx context.Context) {
	m.isEnding.Store(true)
	for {
		wait := time.Duration(m.keptUntil.Load()) - time.Since(m.created)
		if wait <= 0 || sleep.For(ctx, wait) != nil {
			return
		}
	}
}

// HasProxy reports whether an HTTP proxy has sent a request in the last two seconds.
func (m *Mux) HasProxy() bool { return time.Since(m.created) < time.Duration(m.proxiedUntil.Load()) }

// serveRequest calls the handler of r's route if r passes the connection limit and the guard.
func (m *Mux) serveRequest(w *Response, r *http.Request) error {
	if w.conn.IsAboveLimit() && !IsVital(r) {
		return errkind.Errorf(errkind.ErrOverloaded,
			"This node has reached its connection limit. Retry later or on another member.")
	}
	if m.Guard != nil {
		if err := m.Guard(w, r); err != nil {
			return err
		}
	}
	w.Application = m.Applications.For(w.Grant)
	if !w.conn.Claim(w.Application) && !IsVital(r) {
		w.Set("Connection", "close")
		return errkind.Errorf(errkind.ErrOverloaded,
			"This application has reached the node's connection limit. Retry later or on another member.")
	}
	if mayWrite(r) {
		r = r.WithContext(r.Context()) // net/http still uses the original, which must not be modified
	}
	if err := w.startDeadline(r); err != nil {
		return err
	}
	return w.Serve(r)
}

// finishRequest releases the request's memory, turns a panic into a 500, and logs the request.
func (m *Mux) finishRequest(w *Response, r *http.Request, started time.Time) {
	defer m.logRequest(w, r, started)
	w.memory.release()
	switch p := recover(); {
	case p == nil:
	case p == http.ErrAbortHandler:
		panic(p)
	default:
		m.reportPanic(w, p, debug.Stack())
		if w.status != 0 {
			panic(http.ErrAbortHandler) // the client must not take a partial response for a complete one
		}
		m.sendError(w, r, errkind.ErrInternal)
	}
}

func (m *Mux) reportPanic(w *Response, value any, stack []byte) {
	m.Log.Error("panic in handler", "panic", value, "request_id", w.ID, "stack", string(stack))
	if m.OnPanic != nil {
		m.OnPanic()
	}
}

// sendError responds with the problem for err. Nothing must have been written to w.
func (m *Mux) sendError(w *Response, r *http.Request, err error) {
	w.Err = err
	// The client may have disconnected, or have asked to wait for a lock.
	w.Quiet = r.Context().Err() != nil || errkind.IsExpected(err) || errors.Is(err, errkind.ErrLockHeld)
	if errors.Is(err, errkind.ErrOverloaded) && m.OnOverload != nil {
		m.OnOverload()
	}
	if p, ok := errors.AsType[*replication.PanicError](err); ok {
		m.reportPanic(w, p.Value, p.Stack)
	}
	if e, ok := errors.AsType[*replication.QuorumError](err); ok {
		w.SetAcks(e.Receipt)
	}
	if errkind.IsRetryable(err, r.Method != http.MethodGet && r.Method != http.MethodHead) {
		w.Header().Set("Retry-After", "1")
		if !errors.Is(err, errkind.ErrOverloaded) {
			w.DisconnectToRetry(r)
		}
		if isEventSource(r) {
			w.askToReconnect(r, err)
			return
		}
	}
	if errors.Is(err, errkind.ErrPlainHTTP) {
		// The client uses the wrong scheme and may not expect JSON. Reply as net/http would.
		w.Header().Set("Connection", "close")
		w.SendEarly(r, errkind.HTTPStatus(err), PlainText, []byte(errkind.Detail(err)+"\n"))
		return
	}
	p := newProblem(err, r.Method)
	p.Node = m.Name()
	p.RequestID = w.ID
	if inprocess.IsRequest(r) {
		p.Detail = inprocess.NameFields(p.Detail)
	}
	if IsRedis(r) {
		p.Error = p.Detail
		p.Written = false // only a panic can fail a request after its commands have started
		if p.Status == http.StatusInternalServerError {
			p.Written = string(replication.WrittenUnknown)
		}
	}
	if m.RenderError != nil && m.RenderError(w, r, p, err) {
		return
	}
	w.SendEarly(r, p.Status, "application/problem+json", wire.EncodeLine(p))
}
