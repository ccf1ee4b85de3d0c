package clientconn

import (
	"io"
	"syscall"
)

// Socket reads and writes a connection without waiting. It is for the function that ServeSocket calls,
// while that runs.
type Socket struct{ fd uintptr }

// ServeSocket calls serve now, and then whenever something arrives, until it returns true. serve has to
// read until nothing is left. Meanwhile no other goroutine can read from c.
//
// It returns at once if c is no plain TCP connection or something was read from it that Read has yet
// to return. It also ends when c is closed, or at its read deadline.
//
// A server that calls Read and Write for each request needs a third more processor time. The first
// call of Read finds nothing, as the client has yet to send its next request, and the second one is
// woken up. Here all that arrives wakes serve up. The poller reports what has arrived since its last
// report, and forgets a report only when it is taken or RawConn.Read begins (RawRead in
// internal/poll/fd_unix.go, netpollblock and poll_runtime_pollReset in runtime/netpoll.go). So nothing
// is missed that arrives while serve runs.
func (c *Conn) ServeSocket(serve func(*Socket) (isDone bool)) {
	inner := c.Conn
	if tracked, ok := inner.(*Tracked); ok {
		inner = tracked.Conn
	}
	tcp, ok := inner.(syscall.Conn)
	if !ok || len(c.begun) > 0 {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		socket := new(Socket)
		_ = raw.Read(func(fd uintptr) bool { // the next Read of c returns the same error
			socket.fd = fd
			return serve(socket)
		})
	}
}

// Read reads what has arrived, and returns ErrNothingArrived if that is nothing.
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
	return n, nil
}

// Write writes the beginning of p, and returns how much that is. If it is not all, the caller writes
// the rest to the connection, which then waits, or returns an error that was the reason here.
func (s *Socket) Write(p []byte) int {
	n, _ := callSocket(syscall.SYS_WRITE, s.fd, p[:min(len(p), WriteChunk)])
	return max(0, n)
}
