package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/wire"
)

// hedgeDelay is how long a read waits for data from a server before it also tries the next one.
const hedgeDelay = 500 * time.Millisecond

// Connect finds a server that responds, and makes it the one that the next call tries first. Like a
// read, it tries the next server after 500 ms.
//
// Calling Connect is optional. It helps a short-lived process whose first call is a write, because
// a write stays with a frozen server that may have received it.
func (c *Client) Connect(ctx context.Context) error {
	if _, err := c.open(ctx, healthRequest()); err != nil {
		return fmt.Errorf("connect: %w", err)
	}
	return nil
}

// avoidStoppingServer prepares a write that cannot be repeated. A stopping node closes its idle
// connections, and a write that is sent at that moment would have an unknown outcome. That cannot
// happen within wire.KeepAliveTime of a response that has kept its connection open, half of which is
// left for the network. After a longer pause, a read finds out whether the node is stopping.
func (c *Client) avoidStoppingServer(ctx context.Context) {
	mayBeStopping := func(server *url.URL) bool {
		last, found := c.servers.keptAlive.Load(server.Host)
		return found && time.Since(last.(time.Time)) > wire.KeepAliveTime/2
	}
	if servers := c.serversInOrder(); len(servers) == 1 || !mayBeStopping(servers[0]) {
		return
	}
	if r, err := c.open(ctx, healthRequest()); err == nil && r.isLast {
		c.firstServer.Store(c.serverAfter(r.server))
	}
}

func healthRequest() request { return request{method: http.MethodGet, path: "/-/healthy"} }

// serversInOrder returns all servers, starting with the one to try first.
func (c *Client) serversInOrder() []*url.URL {
	servers := c.servers.load()
	first := max(0, slices.Index(servers, c.firstServer.Load()))
	return slices.Concat(servers[first:], servers[:first])
}

// serverAfter returns the server that follows the given one, which may have been removed from the
// list.
func (c *Client) serverAfter(server *url.URL) *url.URL {
	servers := c.servers.load()
	return servers[(slices.Index(servers, server)+1)%len(servers)]
}

// attempt is the result of sending a request to one server.
type attempt struct {
	server   *url.URL
	response *response // nil if the server did not respond completely
	err      error     // nil if the response is final
	// isAmbiguous is set if the server may have received the request on a connection that was then
	// lost, or does not know whether it has applied the write.
	isAmbiguous bool
}

// failover is one call that tries the servers in turn. Only a hedged request has several attempts in flight.
type failover struct {
	c       *Client
	q       request
	untried []*url.URL
	running map[*url.URL]context.CancelFunc
	results chan attempt
	// hedge fires hedgeDelay after the last attempt started or data arrived. It is nil unless attempts may overlap.
	hedge *time.Timer

	causes        []error
	rejection     *response // returned if no other server gives a final response
	isFromGateway bool      // the rejection is from a gateway, not from a node
	maybeDone     bool      // a server may have executed the request
}

// open sends q to one server after another until a ready one responds. If the response has a
// stream, the caller closes it.
func (c *Client) open(ctx context.Context, q request) (response, error) {
	c.servers.awaitDiscovery(ctx)
	if q.onlyOnce() {
		c.avoidStoppingServer(ctx)
	}
	f := &failover{
		c:       c,
		q:       q,
		untried: c.serversInOrder(),
		running: make(map[*url.URL]context.CancelFunc),
		results: make(chan attempt, 1),
	}
	ctx, idle := withIdleTimeout(ctx, c.idleTimeout)
	defer idle.stop()
	f.q.onData = idle.restart
	if q.isHedged() && len(f.untried) > 1 {
		f.hedge = time.NewTimer(hedgeDelay)
		defer f.hedge.Stop()
		f.q.onData = func() {
			f.hedge.Reset(hedgeDelay)
			idle.restart()
		}
	}
	defer f.cancelRunning()
	for f.startNext(ctx); len(f.running) > 0; {
		var hedge <-chan time.Time
		if f.hedge != nil && len(f.untried) > 0 && ctx.Err() == nil {
			hedge = f.hedge.C
		}
		select {
		case <-hedge:
			f.startNext(ctx)
		case a := <-f.results:
			cancel := f.running[a.server]
			delete(f.running, a.server)
			if a.err == nil {
				c.firstServer.Store(a.server)
				if a.response.isGatewayError() { // final only for a write that cannot be repeated
					c.firstServer.Store(c.serverAfter(a.server))
				}
				if a.response.stream == nil {
					cancel()
				} else {
					a.response.stream = cancelOnClose{a.response.stream, cancel}
				}
				a.response.isRetry = q.isWrite() && (f.maybeDone || a.isAmbiguous || len(f.running) > 0)
				a.response.server = a.server
				return *a.response, nil
			}
			cancel()
			if f.recordFailure(ctx, a) {
				f.startNext(ctx)
			}
		}
	}
	r, err := f.result(ctx)
	if err != nil {
		return response{}, orIdleError(ctx, err)
	}
	return r, nil
}

func (q request) isWrite() bool { return q.method != http.MethodGet && !q.isReadOnly }

// onlyOnce reports whether q must not be sent again once a server may have executed it.
func (q request) onlyOnce() bool { return q.isWrite() && !q.isIdempotent }

// isHedged reports whether q may be in flight at several servers.
func (q request) isHedged() bool { return q.isRepeatable || !q.isWrite() && !q.isCostly }

// startNext sends the request to the next server. Without hedging, it waits for the result, which saves a goroutine.
func (f *failover) startNext(ctx context.Context) {
	server := f.untried[0]
	ctx, cancel := context.WithCancel(ctx)
	f.untried = f.untried[1:]
	f.running[server] = cancel
	if f.hedge == nil {
		f.results <- f.c.try(ctx, server, f.q)
		return
	}
	f.hedge.Reset(hedgeDelay)
	go func() { f.results <- f.c.try(ctx, server, f.q) }()
}

// try sends q to one server.
func (c *Client) try(ctx context.Context, server *url.URL, q request) attempt {
	var connections atomic.Int32
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connections.Add(1) }}
	if q.onlyOnce() {
		// net/http takes another connection for such a request only if it has sent nothing yet.
		trace.GetConn = func(string) { connections.Store(0) }
	}
	r, err := c.send(httptrace.WithClientTrace(ctx, trace), server, q)
	if err != nil {
		return attempt{server: server, err: err, isAmbiguous: connections.Load() > 0}
	}
	if !r.isLast {
		c.servers.keptAlive.Store(server.Host, time.Now())
	}
	isRetried := connections.Load() > 1 // net/http retries on a new connection if a reused one breaks
	err = failoverReason(r, q)
	isUnknown := err != nil && r.asError().Written == WrittenUnknown
	return attempt{server: server, response: &r, err: err, isAmbiguous: isRetried || isUnknown}
}

// recordFailure records a failed attempt, and reports whether to try another server.
func (f *failover) recordFailure(ctx context.Context, a attempt) (tryNext bool) {
	isGateway := errors.Is(a.err, errGateway)
	if a.response != nil && (f.rejection == nil || f.isFromGateway && !isGateway) {
		f.rejection = a.response
		f.isFromGateway = isGateway
	}
	f.causes = append(f.causes, &serverError{a.server, a.err})
	f.maybeDone = f.maybeDone || a.isAmbiguous || isGateway
	mayBeFrozen := errors.Is(ctx.Err(), context.DeadlineExceeded) || errors.Is(context.Cause(ctx), errIdle)
	cannotFailOver := f.q.onlyOnce() && a.isAmbiguous
	if mayBeFrozen || cannotFailOver && ctx.Err() == nil { // the next call starts at another server
		f.c.firstServer.Store(f.c.serverAfter(a.server))
	}
	if ctx.Err() != nil || len(f.untried) == 0 || cannotFailOver {
		return false
	}
	if f.q.stream != nil {
		if err := f.q.stream.rewind(ctx); err != nil {
			f.causes = append(f.causes, err)
			return false
		}
	}
	return true
}

// serverError is the reason why one server gave no final response.
type serverError struct {
	server *url.URL
	err    error
}

// Error names the server, without its password, and the cause.
func (e *serverError) Error() string { return fmt.Sprintf("%s: %v", e.server.Redacted(), e.err) }

// Unwrap returns the cause.
func (e *serverError) Unwrap() error { return e.err }

// result returns the outcome of a call in which no server gave a final response.
func (f *failover) result(ctx context.Context) (response, error) {
	ended := ctx.Err()
	if f.rejection != nil && ended == nil && !(f.q.onlyOnce() && f.maybeDone) {
		f.rejection.isRetry = f.q.isWrite() && f.maybeDone
		return *f.rejection, nil // more informative than the servers that did not respond
	}
	err := errors.Join(f.causes...)
	if ended != nil && !errors.Is(err, ended) { // net/http returns the cause of the context instead
		err = errors.Join(append(f.causes, ended)...)
	}
	if f.q.isWrite() && f.maybeDone {
		return response{}, fmt.Errorf("%w, but %w: %w", ErrUnreachable, ErrMaybeExecuted, err)
	}
	return response{}, fmt.Errorf("%w: %w", ErrUnreachable, err)
}

// cancelRunning cancels the remaining hedged attempts and waits for them.
func (f *failover) cancelRunning() {
	for _, cancel := range f.running {
		cancel()
	}
	for range len(f.running) {
		if a := <-f.results; a.response != nil && a.response.stream != nil {
			_ = a.response.stream.Close()
		}
	}
}

// cancelOnClose is a response body that releases the context of its request when it is closed.
type cancelOnClose struct {
	io.ReadCloser
	cancel context.CancelFunc
}

// Close implements io.Closer.
func (b cancelOnClose) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}

// failoverReason returns why q should be retried on another server despite the response r, or nil
// if r is final.
//
// The client fails over if the node is not ready, if it reached too few members and wrote nothing,
// if it was too busy for every operation of a batch, or if a gateway reached no node. An onlyOnce
// request does not fail over if it may have been executed.
func failoverReason(r response, q request) error {
	if !r.isUnavailable() {
		return nil
	}
	e := r.asError()
	isGateway := r.isGatewayError()
	switch {
	case q.onlyOnce() && (e.Written == WrittenUnknown || isGateway):
		return nil // a gateway sends the same status if the node hung up mid-request
	case isGateway:
		return fmt.Errorf("%w: status %d", errGateway, e.Status)
	case e.Code == codeNotReady,
		e.Code == codeQuorum && e.Written != WrittenUnknown,
		e.Code == codeOverloaded && q.isBulk:
		return errRejected
	}
	return nil
}
