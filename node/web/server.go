package web

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/clientconn"
)

const (
	// IdleTime is how long a connection between nodes may wait for its next request. Nodes of 1.0.0
	// close theirs then.
	IdleTime = 2 * time.Minute
	// clientIdleTime is how long a connection of a client may wait for its next request. Google's
	// load balancers use theirs for 600 s, and take a connection that ends before for a failure
	// (https://cloud.google.com/load-balancing/docs/https#timeout-keepalive-backends).
	clientIdleTime = 15 * time.Minute
	// MaxHeader is the largest header of a request or answer, in bytes. The longest key and all
	// headers that mean something to a node take less than 2 KiB.
	MaxHeader = 32 << 10
	// lastRequestTime is how long clients that have just connected may take to send their request
	// when the server stops.
	lastRequestTime = time.Second
)

// Server is an HTTP server that, before it stops, answers all requests that it has accepted.
type Server struct {
	*http.Server
	listener net.Listener   // nil before Start
	stopped  chan struct{}  // closed when no more connections are accepted
	open     sync.WaitGroup // connections, except hijacked ones
}

// NewServer returns a server for handler. It limits how long a client may take for the headers of a
// request, and until the next request. The handler limits the time for a body, see ProgressTime.
func NewServer(handler http.Handler, log hclog.Logger) *Server {
	s := &Server{stopped: make(chan struct{})}
	s.Server = &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: clientconn.HeaderTime,
		IdleTimeout:       clientIdleTime,
		MaxHeaderBytes:    MaxHeader,
		ErrorLog:          cmp.Or(log, hclog.NewNullLogger()).StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Warn}),
		// So the handler answers "OPTIONS *", too.
		DisableGeneralOptionsHandler: true,
		ConnContext:                  withConnState,
		ConnState: func(c net.Conn, state http.ConnState) {
			switch trackState(c, state); state {
			case http.StateNew:
				s.open.Add(1)
			case http.StateClosed, http.StateHijacked:
				s.open.Done()
			}
		},
	}
	return s
}

// Start serves the connections of l until Drain or Close. The channel then has the error of
// http.Server.Serve.
func (s *Server) Start(l net.Listener) <-chan error {
	s.listener = l
	served := make(chan error, 1)
	go func() {
		defer close(s.stopped)
		served <- s.Serve(l)
	}()
	return served
}

// Drain accepts no more connections, closes idle ones, and returns when all requests are answered.
// If ctx ends before that, Drain returns its error, and Close cuts off the rest.
//
// http.Server.Shutdown drops a request that it has just read (golang/go#75591). So Drain calls it
// only when all connections are closed, or the clients have had lastRequestTime to send a request.
func (s *Server) Drain(ctx context.Context) error {
	if s.listener != nil {
		_ = s.listener.Close() // it fails only if it is closed already
		<-s.stopped
	}
	s.SetKeepAlivesEnabled(false)
	answered := make(chan struct{})
	go func() { // it ends with the last connection, at the latest after Close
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

// End drains the server for at most limit, and then closes the connections that are left.
func (s *Server) End(limit time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	if s.Drain(ctx) != nil {
		_ = s.Close() // clients without a response try again
	}
}
