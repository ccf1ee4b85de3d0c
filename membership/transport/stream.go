package transport

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
)

const (
	// freeStreamBytes is the amount that every stream may send. It is enough for the state of a
	// small cluster.
	freeStreamBytes = 16 << 10
	// maxStreamBytes is the additional amount that all open streams share.
	maxStreamBytes = 64 << 20
)

var errStreamLimit = errors.New("too many concurrent gossip connections")

// stream is a gossip connection that limits how much can be read from it. Anyone on the network can
// open one, and memberlist authenticates a message only after reading all of it into memory.
type stream struct {
	net.Conn               // an interface, to hide conn.WriteTo, which would bypass the limit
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

// serveStream offers a connection to memberlist, and waits until memberlist closes it. It closes
// the connection itself if ctx is done first.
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
