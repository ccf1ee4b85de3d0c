package web

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
)

const (
	// clientIdleTime is how long a client's connection may be idle. Google's load balancers reuse
	// connections for 600 s, and treat an earlier close as a failure
	// (https://cloud.google.com/load-balancing/docs/https#timeout-keepalive-backends).
	clientIdleTime = 15 * time.Minute
	// lastRequestTime is how long newly connected clients may take to send their request during
	// shutdown.
	lastRequestTime = time.Second
)

// Server is an HTTP server that responds to all accepted requests before it stops.
type Server struct {
	*http.Server
	listener net.Listener   // nil before Start
	stopped  chan struct{}  // closed when no more connections are accepted
	open     sync.WaitGroup // connections, except hijacked ones

	isDraining atomic.Bool
	// disableKeepAlives also closes the idle connections. Concurrent calls wait for the first one.
	disableKeepAlives func()
}

// NewServer returns a server for handler, with timeouts for request headers and idle connections.
// The timeout for bodies is left to the handler; see [Response.Body]. log may be nil.
func NewServer(handler http.Handler, log hclog.Logger) *Server {
	s := &Server{stopped: make(chan struct{})}
	log = cmp.Or(log, hclog.NewNullLogger())
	s.disableKeepAlives = sync.OnceFunc(func() { s.SetKeepAlivesEnabled(false) })
	s.Server = &http.Server{
		Handler:           s.skipClosed(handler),
		ReadHeaderTimeout: clientconn.HeaderTime,
		IdleTimeout:       clientIdleTime,
		MaxHeaderBytes:    wire.MaxHeader,
		// Only the size of the headers is limited. Each value takes at least one byte.
		MaxHeaderValueCount: wire.MaxHeader,
		ErrorLog:            log.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn}),
		// The handler also serves "OPTIONS *".
		DisableGeneralOptionsHandler: true,
		ConnContext:                  withConnState,
		ConnState: func(c net.Conn, state http.ConnState) {
			trackState(c, state)
			switch state {
			case http.StateNew:
				s.open.Add(1)
			case http.StateClosed, http.StateHijacked:
				s.open.Done()
			}
		},
	}
	return s
}

// skipClosed drops the requests whose connection the node has closed as idle. net/http counts a connection as idle
// until it has parsed the request, and then calls the handler even if the connection has been closed. The client
// would get no response, and repeat a request that has taken effect.
//
// The connection is active by now, so only a drain that has already started can still close it.
func (s *Server) skipClosed(handler http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.isDraining.Load() {
			s.disableKeepAlives()
		}
		if !connOf(r).SetWorking() {
			panic(http.ErrAbortHandler)
		}
		handler.ServeHTTP(w, r)
	})
}

// Start serves the connections of l in the background until Drain or Close. The returned channel
// then receives the error of http.Server.Serve.
func (s *Server) Start(l net.Listener) <-chan error {
	s.listener = l
	served := make(chan error, 1)
	go func() {
		defer close(s.stopped)
		served <- s.Serve(l)
	}()
	return served
}

// Drain stops accepting connections, closes idle ones, and waits for all requests to finish. If ctx
// is done first, it returns the error of ctx, and the caller can abort the rest with Close.
//
// http.Server.Shutdown drops a request that it has just read (golang/go#75591). Drain therefore
// calls it only when all connections are closed, or the clients have had lastRequestTime to send a
// request.
func (s *Server) Drain(ctx context.Context) error {
	if s.listener != nil {
		_ = s.listener.Close() // fails only if it is already closed
		<-s.stopped
	}
	s.isDraining.Store(true)
	s.disableKeepAlives()
	answered := make(chan struct{})
	go func() { // exits with the last connection, at the latest after Close
		s.open.Wait()
		close(answered)
	}()
	select {
	case <-answered:
	case <-time.After(lastRequestTime):
	case <-ctx.Done():
	}
	return s.Shutdown(ctx)
}

// DrainAndClose drains the server for at most limit, and then closes the remaining connections.
func (s *Server) DrainAndClose(limit time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if s.Drain(ctx) != nil {
		_ = s.Close() // clients without a response retry
	}
}
