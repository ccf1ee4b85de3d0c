package peer

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
)

// Response is what a Server needs from the node's HTTP server to respond to one request. web.Response implements it,
// and documents the methods.
type Response interface {
	Header() http.Header
	Send(status int, contentType string, body []byte) error
	// SendEarly responds to a request whose body may be unread, and SetErr names the error for the request log.
	SendEarly(r *http.Request, status int, contentType string, body []byte)
	SetErr(err error)

	// Body and ReserveMemory wait for memory, at most for the time given to SetMaxWait.
	Body(r *http.Request, limit int64, l *backpressure.Limiter) ([]byte, error)
	ReserveMemory(ctx context.Context, l *backpressure.Limiter, n int64) error
	SetMaxWait(d time.Duration)

	PreventEviction()
	// Hijack takes over the connection for a pipeline, and Observe counts each request on it.
	Hijack() (net.Conn, *bufio.ReadWriter, error)
	Observe(method, path string, status int, took time.Duration) hclog.Level
}

// Route is a path below wire.PeerPath and its handler.
type Route struct {
	Method, Path string
	// Serve either responds, or returns an error that the HTTP server sends as it would to a client.
	Serve func(w Response, r *http.Request) error
}

// Routes returns the routes of s. The caller must pass each request to [Server.Guard] first.
func (s *Server) Routes() []Route {
	routes := []Route{{http.MethodGet, wire.PeerPath + pipelineOp, s.servePipeline}}
	for op, h := range s.handlers {
		routes = append(routes, Route{http.MethodPost, wire.PeerPath + op, s.serve(h)})
	}
	return routes
}
