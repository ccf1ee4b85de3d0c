package inprocess

import (
	"bytes"
	"io"
	"net"
	"net/http"
	"sync"

	"github.com/protocol7/snakes/node/sleep"
)

// The client's end of a connection buffers up to bufferedChunks writes of chunkBytes. A net.Pipe has
// no buffer, so a client that pauses between two events of a watch would otherwise stall the node's
// handler and delay its shutdown.
const (
	bufferedChunks = 256
	chunkBytes     = 16 << 10
)

// Dial returns the client's end of a connection, which does not support deadlines. Its first write
// waits until the node has received the other end from accepted, and fails if stopped is closed first.
//
// As on the port, the node never sees a connection without a request. net/http may dial one that it
// then does not need, and that would delay a graceful shutdown by seconds.
func Dial(accepted chan<- net.Conn, stopped <-chan struct{}) net.Conn {
	near, far := net.Pipe()
	closed := make(chan struct{})
	c := &clientConn{Conn: near, chunks: make(chan []byte, bufferedChunks)}
	c.markClosed = sync.OnceFunc(func() { close(closed) })
	c.connect = sync.OnceFunc(func() {
		select {
		case accepted <- &ServerConn{Conn: far, clientClosed: closed}:
		case <-closed:
		case <-stopped:
			_ = far.Close() // never fails
		}
	})
	go c.receive(closed)
	return c
}

// IsRequest reports whether r has arrived through a connection from [Dial].
func IsRequest(r *http.Request) bool {
	_, ok := r.Context().Value(http.LocalAddrContextKey).(address)
	return ok
}

// address is the address of both ends of a ServerConn.
type address struct{}

// Network implements net.Addr.
func (address) Network() string { return "memory" }

// String implements net.Addr.
func (address) String() string { return "in-process" }

// ServerConn is the node's end of a connection.
type ServerConn struct {
	net.Conn
	clientClosed <-chan struct{}
}

// LocalAddr implements net.Conn.
func (*ServerConn) LocalAddr() net.Addr { return address{} }

// RemoteAddr implements net.Conn.
func (*ServerConn) RemoteAddr() net.Addr { return address{} }

// CloseWrite does nothing, because the client can read all buffered data even after Close.
func (*ServerConn) CloseWrite() error { return nil }

// HasHungUp reports whether the client has closed its end.
func (c *ServerConn) HasHungUp() bool { return sleep.IsClosed(c.clientClosed) }

// clientConn is the application's end of a connection. Only one goroutine may read from it.
type clientConn struct {
	net.Conn
	chunks     chan []byte // closed when either end is closed
	unread     []byte      // the rest of the last chunk
	connect    func()
	markClosed func()
}

// receive fills c.chunks until either end is closed.
func (c *clientConn) receive(closed <-chan struct{}) {
	defer close(c.chunks)
	buffer := make([]byte, chunkBytes)
	for {
		n, err := c.Conn.Read(buffer)
		if err != nil {
			return
		}
		select {
		case c.chunks <- bytes.Clone(buffer[:n]):
		case <-closed:
			return
		}
	}
}

// Read implements net.Conn.
func (c *clientConn) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		var isOpen bool
		if c.unread, isOpen = <-c.chunks; !isOpen {
			return 0, io.EOF
		}
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// Write implements net.Conn.
func (c *clientConn) Write(p []byte) (int, error) {
	c.connect()
	return c.Conn.Write(p)
}

// Close implements net.Conn.
func (c *clientConn) Close() error {
	c.markClosed()
	return c.Conn.Close()
}
