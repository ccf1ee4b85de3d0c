package transport

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
)

const (
	// freeStreamBytes is how much every stream may send, which is what a member of a small cluster
	// sends about it.
	freeStreamBytes = 16 << 10
	// maxStreamBytes is how much more all open streams together may send.
	maxStreamBytes = 64 << 20
)

var errStreamLimit = errors.New("too many concurrent gossip connections")

// stream is a gossip connection with a limit on what is read from it. Anybody on the network may
// have opened it: memberlist finds out who sends only after it has read everything into memory.
type stream struct {
	net.Conn               // an interface, to hide WriteTo of conn, which would read past the limit
	total    *atomic.Int64 // countedBytes of all open streams
	closed   chan struct{}

	mu        sync.Mutex // guards the fields below, and total against reads after Close
	ended     bool
	bytesRead int64
}

// Read implements net.Conn.
func (s *stream) Read(p []byte) (int, error) {
	n, err := s.Conn.Read(p)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return 0, net.ErrClosed
	}
	before := s.countedBytes()
	s.bytesRead += int64(n)
	if s.total.Add(s.countedBytes()-before) > maxStreamBytes {
		return 0, errStreamLimit
	}
	return n, err
}

// countedBytes returns how many of the bytes read count towards maxStreamBytes.
func (s *stream) countedBytes() int64 { return max(0, s.bytesRead-freeStreamBytes) }

// Close implements net.Conn.
func (s *stream) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return net.ErrClosed
	}
	s.ended = true
	s.total.Add(-s.countedBytes())
	close(s.closed)
	return s.Conn.Close()
}

// serveStream offers a connection to memberlist and returns when it is closed, which is at the
// latest when ctx ends.
func (t *Transport) serveStream(ctx context.Context, tcp *net.TCPConn) {
	s := &stream{Conn: newConn(tcp, gossipByte), total: &t.streamBytes, closed: make(chan struct{})}
	if t.gossip.offer(ctx, s) {
		t.count(&t.stats.Streams)
		select {
		case <-s.closed:
		case <-ctx.Done():
		}
	}
	_ = s.Close() // the stream is finished, so its error does not matter
}
