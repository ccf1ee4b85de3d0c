package transport

import (
	"io"
	"net"
	"sync/atomic"
)

// conn is a TCP connection that replays the first byte, which deliver has already read. It embeds
// the concrete TCPConn so that the consumer can use CloseWrite, ReadFrom (sendfile) and keep-alive.
// Read and WriteTo are the only ways to read, and both are overridden.
type conn struct {
	*net.TCPConn
	first  byte
	unread atomic.Bool
}

func newConn(tcp *net.TCPConn, first byte) *conn {
	c := &conn{TCPConn: tcp, first: first}
	c.unread.Store(true)
	return c
}

// OpensTLS reports whether a connection starts with a TLS handshake. The connection must come
// directly from a listener that Requests returned.
func OpensTLS(accepted net.Conn) bool {
	c, ok := accepted.(*conn)
	return ok && c.first == tlsByte
}

// Read implements net.Conn. The first call returns only the first byte, because waiting for more
// could block although data is available.
func (c *conn) Read(p []byte) (int, error) {
	if len(p) > 0 && c.unread.CompareAndSwap(true, false) {
		p[0] = c.first
		return 1, nil
	}
	return c.TCPConn.Read(p)
}

// WriteTo implements io.WriterTo, which io.Copy prefers to Read.
func (c *conn) WriteTo(w io.Writer) (int64, error) {
	var written int64
	if c.unread.CompareAndSwap(true, false) {
		n, err := w.Write([]byte{c.first})
		written = int64(n)
		if err != nil {
			return written, err
		}
	}
	n, err := c.TCPConn.WriteTo(w)
	return written + n, err
}
