package clientconn

import (
	"io"
	"syscall"

	"golang.org/x/sys/unix"
)

// Socket provides non-blocking reads and writes. It is valid only during a callback of
// [Conn.ServeSocket].
type Socket struct {
	conn *Conn
	fd   uintptr
}

// ServeSocket calls serve immediately, and again whenever data arrives, until serve returns true.
// serve must read all available data. No other goroutine can read from c in the meantime.
//
// ServeSocket returns immediately if c is not a plain TCP connection or has buffered data. It also
// returns when c is closed or its read deadline passes.
//
// Calling Read and Write for each request would need a third more CPU time, because each Read first
// makes a system call that finds no data. ServeSocket waits for the poller instead. The poller is
// edge-triggered, and discards a pending notification only when it is consumed or when RawConn.Read
// starts. Data that arrives while serve runs is therefore never missed. See RawRead in
// internal/poll/fd_unix.go, and netpollblock and poll_runtime_pollReset in runtime/netpoll.go.
func (c *Conn) ServeSocket(serve func(*Socket) (isDone bool)) {
	if raw := c.rawConn(); raw != nil && len(c.buffered) == 0 {
		socket := &Socket{conn: c}
		_ = raw.Read(func(fd uintptr) bool { // the next Read of c returns the same error
			socket.fd = fd
			return serve(socket)
		})
	}
}

// TryWrite is [Socket.Write] for a goroutine that does not run ServeSocket. It writes nothing if c
// is closed or is not a plain TCP connection. No other write may be in progress.
func (c *Conn) TryWrite(p []byte) (n int) {
	if raw := c.rawConn(); raw != nil && len(p) > 0 {
		_ = raw.Control(func(fd uintptr) { n = (&Socket{c, fd}).Write(p) }) // the next Write reports the error
	}
	return n
}

// tryWriteParts is TryWrite for several parts, with one system call.
func (c *Conn) tryWriteParts(parts [][]byte) (n int) {
	const maxParts = 1024 // IOV_MAX
	if raw := c.rawConn(); raw != nil {
		_ = raw.Control(func(fd uintptr) { // the next Write reports the error
			n, _ = unix.Writev(int(fd), parts[:min(len(parts), maxParts)])
		})
	}
	n = max(0, n)
	c.Sent.Add(uint64(n))
	return n
}

// rawConn returns the socket of a plain TCP connection, or nil.
func (c *Conn) rawConn() syscall.RawConn {
	inner := c.Conn
	if tracked, ok := inner.(*Tracked); ok {
		inner = tracked.Conn
	}
	tcp, ok := inner.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, _ := tcp.SyscallConn() // nil after an error
	return raw
}

// Read reads the available data. It returns ErrNothingArrived if there is none.
func (s *Socket) Read(p []byte) (int, error) {
	n, err := callSocket(syscall.SYS_READ, s.fd, p)
	switch {
	case err == syscall.EAGAIN:
		return 0, ErrNothingArrived
	case err != nil:
		return 0, err
	case n == 0:
		return 0, io.EOF
	}
	s.conn.Received.Add(uint64(n))
	return n, nil
}

// Write writes as much of p as it can without blocking, and returns the number of bytes. The caller
// writes the rest to the connection, which then blocks or reports the error.
func (s *Socket) Write(p []byte) int {
	n, _ := callSocket(syscall.SYS_WRITE, s.fd, p[:min(len(p), WriteChunk)])
	n = max(0, n)
	s.conn.Sent.Add(uint64(n))
	return n
}
