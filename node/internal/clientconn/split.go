package clientconn

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"
)

// Conn is a connection whose client speaks another protocol than HTTP. The Limiter counts it
// like all others: it may close a connection that keeps the node waiting, to make room for others.
type Conn struct {
	net.Conn
	// HasTLS: what is sent and received is encrypted.
	HasTLS bool

	tracked *Tracked // nil if no Limiter counts it
	begun   []byte   // what has arrived and was not read yet
}

// SetWaiting notes that from now on the node waits for the client.
func (c *Conn) SetWaiting() { c.tracked.SetWaiting(time.Now()) }

// SetWorking notes that from now on the client waits for the node. It returns false if the Limiter
// has closed the connection before. What has arrived must then have no effect, because the client may
// send it again elsewhere. Otherwise the connection stays open while the node works.
func (c *Conn) SetWorking() (isOpen bool) { return c.tracked.SetWorking() }

// Idle returns how long the node has been waiting for the client, which is 0 while it works. Any goroutine
// may call it.
func (c *Conn) Idle() time.Duration {
	if c.tracked == nil {
		return 0
	}
	return time.Duration(max(0, sinceStart(time.Now())-c.tracked.waitingSince.Load()))
}

// IsAboveLimit reports whether there were too many connections when this one was accepted. It is to
// get that as its answer, and to be closed.
func (c *Conn) IsAboveLimit() bool { return c.tracked.IsAboveLimit() }

// CloseWrite tells the client that nothing more will come. It can still read what was sent.
func (c *Conn) CloseWrite() error {
	return c.Conn.(interface{ CloseWrite() error }).CloseWrite()
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	if len(c.begun) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.begun)
	if c.begun = c.begun[n:]; len(c.begun) == 0 {
		c.begun = nil
	}
	return n, nil
}

// ErrNothingArrived is returned by Socket.Read.
var ErrNothingArrived = errors.New("no data has arrived")

// SplitHTTP returns a listener for an HTTP server, which gets the connections of l. If the first
// line of one is no HTTP, takeOver gets the connection instead, and has to close it. It is called in
// the goroutine in which the server reads, and returns at once.
func SplitHTTP(l net.Listener, takeOver func(*Conn)) net.Listener { return splitListener{l, takeOver} }

type splitListener struct {
	net.Listener
	takeOver func(*Conn)
}

// Accept implements net.Listener. It does not wait for the first line.
func (l splitListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &splitConn{Conn: conn, takeOver: l.takeOver}
	if t, ok := conn.(*tlsConn); ok {
		return splitTLSConn{c, t}, nil
	}
	return c, nil
}

// splitConn is a connection as the HTTP server sees it. If its client speaks another protocol, the
// first Read gives it away and returns io.EOF, as if the client had left without a request.
type splitConn struct {
	net.Conn
	takeOver func(*Conn)
	isHTTP   bool // known once the first line has arrived
	isTaken  atomic.Bool
}

// splitTLSConn is a splitConn whose handshake the HTTP server completes before it reads.
type splitTLSConn struct {
	*splitConn
	tls *tlsConn
}

// ConnectionState is called by net/http, see tlsConn.
func (c splitTLSConn) ConnectionState() tls.ConnectionState { return c.tls.ConnectionState() }

// NetConn returns the connection below, as that of tls.Conn does.
func (c *splitConn) NetConn() net.Conn { return c.Conn }

// Read implements net.Conn.
func (c *splitConn) Read(p []byte) (int, error) {
	if c.isHTTP || len(p) == 0 {
		return c.Conn.Read(p)
	}
	// A connection pool may complete the TLS handshake long before its first command, so the timeout for
	// request headers starts with the first byte. Until then only the Limiter closes the connection.
	_, hasTLS := c.Conn.(*tlsConn)
	if hasTLS {
		_ = c.Conn.SetReadDeadline(time.Time{}) // fails only on a closed connection
	}
	for n := 0; ; {
		more, err := c.Conn.Read(p[n:])
		if hasTLS && n == 0 && more > 0 {
			_ = c.Conn.SetReadDeadline(time.Now().Add(HeaderTime)) // as above
		}
		n += more
		var isKnown bool
		c.isHTTP, isKnown = speaksHTTP(p[:n], n == len(p))
		switch {
		case isKnown && !c.isHTTP:
			c.isTaken.Store(true)
			_ = c.Conn.SetReadDeadline(time.Time{}) // that of net/http for a request; it fails on a closed connection
			c.takeOver(&Conn{Conn: c.Conn, HasTLS: hasTLS, tracked: TrackedOf(c.Conn), begun: bytes.Clone(p[:n])})
			return 0, io.EOF
		case isKnown, err != nil:
			return n, err
		}
	}
}

// speaksHTTP reports whether a client that begins like this speaks HTTP, and whether that is known.
// The first line of a request ends with its version. If there is no room for more, a line without an
// end is that of a request for a long URL.
func speaksHTTP(begun []byte, isFull bool) (isHTTP, isKnown bool) {
	if bytes.HasPrefix(begun, []byte("*")) { // an array of the Redis protocol
		return false, true
	}
	line, _, isWhole := bytes.Cut(begun, []byte("\n"))
	if !isWhole {
		return isFull, isFull
	}
	return bytes.Contains(line, []byte(" HTTP/")), true
}

// Close closes the connection, unless it was given away.
func (c *splitConn) Close() error {
	if c.isTaken.Load() {
		return nil
	}
	return c.Conn.Close()
}

// CloseWrite lets net/http send an answer to its end before it closes the connection.
func (c *splitConn) CloseWrite() error {
	return c.Conn.(interface{ CloseWrite() error }).CloseWrite()
}
