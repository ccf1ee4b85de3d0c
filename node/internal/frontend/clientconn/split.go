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

// Conn is a connection whose client does not speak HTTP. The Limiter tracks it like any other, and
// may evict it while it is waiting.
type Conn struct {
	net.Conn
	// HasTLS is set if the connection is encrypted.
	HasTLS bool
	// Received and Sent count the bytes that were read and written.
	Received, Sent atomic.Uint64

	tracked  *Tracked // nil if no Limiter tracks the connection
	buffered []byte   // bytes that SplitHTTP has consumed and Read has yet to return
}

// SetWaiting records that the node is now waiting for the client.
func (c *Conn) SetWaiting() { c.tracked.SetWaiting(time.Now()) }

// SetWorking records that the node is now working on a request, which protects the connection from
// eviction. It returns false if the connection has already been evicted or closed. The request must
// then have no effect, because the client may retry it elsewhere.
func (c *Conn) SetWorking() (isOpen bool) { return c.tracked.SetWorking() }

// Idle returns how long the node has been waiting for the client, which is 0 while it works. Any
// goroutine may call it.
func (c *Conn) Idle() time.Duration {
	if c.tracked == nil {
		return 0
	}
	return time.Duration(max(0, sinceStart(time.Now())-c.tracked.waitingSince.Load()))
}

// HasHungUp reports whether the client has closed its side of the connection. It is always false on
// systems other than Linux. Any goroutine may call it.
func (c *Conn) HasHungUp() bool {
	if c.tracked == nil {
		return hasHungUp(c.Conn)
	}
	return c.tracked.HasHungUp()
}

// IsAboveLimit reports whether the connection was accepted above the limit. The server must then
// reply with an error and close it.
func (c *Conn) IsAboveLimit() bool { return c.tracked.IsAboveLimit() }

// CloseWrite shuts down the sending side. The client can still read the data sent so far.
func (c *Conn) CloseWrite() error {
	err := c.Conn.(interface{ CloseWrite() error }).CloseWrite()
	if err == nil && c.HasTLS && c.tracked != nil {
		return c.tracked.CloseWrite() // TLS has sent only its alert, which neither ends a Cork nor shows in a proxy
	}
	return err
}

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (n int, err error) {
	defer func() { c.Received.Add(uint64(n)) }()
	if len(c.buffered) == 0 {
		return c.Conn.Read(p)
	}
	n = copy(p, c.buffered)
	c.buffered = c.buffered[n:]
	if len(c.buffered) == 0 {
		c.buffered = nil
	}
	return n, nil
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.Sent.Add(uint64(n))
	return n, err
}

// WriteParts is Write for each of parts. While the client keeps up, one system call sends many of them.
func (c *Conn) WriteParts(parts [][]byte) error {
	for len(parts) > 0 {
		n := c.tryWriteParts(parts)
		for len(parts) > 1 && n >= len(parts[0]) {
			n -= len(parts[0])
			parts = parts[1:]
		}
		if rest := parts[0][n:]; len(rest) > 0 {
			if _, err := c.Write(rest); err != nil {
				return err
			}
		}
		parts = parts[1:]
	}
	return nil
}

// ErrNothingArrived is returned by [Socket.Read] if a read would block.
var ErrNothingArrived = errors.New("no data has arrived")

// SplitHTTP wraps l for an HTTP server. If the first line of a connection is not an HTTP request
// line, the connection is passed to takeOver, which must eventually close it. takeOver runs in the
// server's reading goroutine, and must not block.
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

// splitConn is a connection as the HTTP server sees it. If the client speaks another protocol, the
// first Read hands the connection off and returns io.EOF, as if the client had disconnected without
// a request.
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

// ConnectionState is called by net/http; see [tlsConn.ConnectionState].
func (c splitTLSConn) ConnectionState() tls.ConnectionState { return c.tls.ConnectionState() }

// NetConn returns the underlying connection, like the method of tls.Conn.
func (c *splitConn) NetConn() net.Conn { return c.Conn }

// Read implements net.Conn.
func (c *splitConn) Read(p []byte) (int, error) {
	if c.isHTTP || len(p) == 0 {
		return c.Conn.Read(p)
	}
	// A connection pool may complete the TLS handshake long before its first command, so the
	// timeout for request headers starts with the first byte. Until then only the Limiter closes
	// the connection.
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
			_ = c.Conn.SetReadDeadline(time.Time{}) // clears the header timeout of net/http
			c.takeOver(&Conn{Conn: c.Conn, HasTLS: hasTLS, tracked: TrackedOf(c.Conn), buffered: bytes.Clone(p[:n])})
			return 0, io.EOF
		case isKnown, err != nil:
			return n, err
		}
	}
}

// speaksHTTP reports whether the first bytes of a connection are HTTP, and whether they suffice to
// decide. A request line ends with the HTTP version. An incomplete line that fills the read buffer
// is assumed to be a request with a long URL.
func speaksHTTP(buffered []byte, isFull bool) (isHTTP, isKnown bool) {
	if bytes.HasPrefix(buffered, []byte("*")) { // an array of the Redis protocol
		return false, true
	}
	line, _, isWhole := bytes.Cut(buffered, []byte("\n"))
	if !isWhole {
		return isFull, isFull
	}
	return bytes.Contains(line, []byte(" HTTP/")), true
}

// Close closes the connection, unless it was handed off.
func (c *splitConn) Close() error {
	if c.isTaken.Load() {
		return nil
	}
	return c.Conn.Close()
}

// CloseWrite lets net/http finish sending a response before it closes the connection.
func (c *splitConn) CloseWrite() error {
	return c.Conn.(interface{ CloseWrite() error }).CloseWrite()
}
