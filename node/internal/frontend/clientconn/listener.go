package clientconn

import (
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership/transport"
	"github.com/protocol7/snakes/node/secret"
)

// listener accepts plain and TLS connections within the limits of a Limiter.
type listener struct {
	net.Listener
	limiter *Limiter
	config  *tls.Config // nil if TLS is disabled
	logger  hclog.Logger
	closed  chan struct{}
	close   func() // closes the channel closed, at most once
}

// Listen returns a listener that accepts connections from inner within the limits of l. If config
// is not nil, connections that start with a TLS handshake use TLS.
func (l *Limiter) Listen(inner net.Listener, config *tls.Config, logger hclog.Logger) net.Listener {
	closed := make(chan struct{})
	return listener{
		Listener: inner,
		limiter:  l,
		config:   config,
		logger:   logger,
		closed:   closed,
		close:    sync.OnceFunc(func() { close(closed) }),
	}
}

// Accept implements net.Listener. It does not wait for the TLS handshake.
func (l listener) Accept() (net.Conn, error) {
	tcp, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	conn, open := l.limiter.waitAndAdd(l.closed, tcp)
	switch {
	case !open:
		return nil, errors.Join(net.ErrClosed, tcp.Close())
	case l.config == nil || !transport.OpensTLS(tcp):
		return conn, nil
	}
	return &tlsConn{tls.Server(conn, l.config), l.limiter, l.logger}, nil
}

// Close implements net.Listener.
func (l listener) Close() error {
	l.close()
	return l.Listener.Close()
}

// tlsConn is the server side of a TLS connection. It hides the *tls.Conn from net/http, which would
// close connections that negotiate a protocol that it does not know.
type tlsConn struct {
	*tls.Conn
	limiter *Limiter
	logger  hclog.Logger
}

// ConnectionState completes the handshake within HeaderTime and returns its result. net/http calls
// it once in the connection's goroutine before the first read, and stores the result in
// Request.TLS. If the handshake fails, the next read returns the error.
func (c *tlsConn) ConnectionState() tls.ConnectionState {
	_ = c.SetDeadline(time.Now().Add(HeaderTime)) // fails only on a closed connection
	if err := c.Handshake(); err != nil {
		c.reportFailure(err)
	}
	_ = c.SetDeadline(time.Time{}) // as above
	return c.Conn.ConnectionState()
}

// reportFailure counts and logs a failed handshake. Other nodes log their own failures.
func (c *tlsConn) reportFailure(err error) {
	c.limiter.FailedHandshakes.Add(1)
	c.logger.Debug("handshake failed", "remote", c.RemoteAddr(), "error", err)
	host, _, _ := net.SplitHostPort(c.RemoteAddr().String()) // always valid for TCP
	isNode := c.Conn.ConnectionState().NegotiatedProtocol == secret.Protocol
	if !isNode && c.limiter.warnings.shouldWarn(host, err, time.Now()) {
		c.logger.Warn("TLS handshake with a client failed", "client", c.RemoteAddr().String(),
			"error", explainHandshake(err))
	}
}
