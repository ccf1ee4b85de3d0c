package membertest

import (
	"bytes"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"
)

// stream is one end of a stream. As with TCP, a write does not wait for a reader, and data written
// to a closed end is lost.
type stream struct {
	local, remote netip.AddrPort
	in, out       *pipe
	traffic       *Traffic

	mu       sync.Mutex // guards deadline
	deadline time.Time  // for later reads; zero if there is none
}

func newStream(near, far netip.AddrPort, traffic *Traffic) (a, b *stream) {
	there := &pipe{written: make(chan struct{})}
	back := &pipe{written: make(chan struct{})}
	return &stream{local: near, remote: far, in: back, out: there, traffic: traffic},
		&stream{local: far, remote: near, in: there, out: back, traffic: traffic}
}

// Read implements net.Conn.
func (s *stream) Read(b []byte) (int, error) {
	s.mu.Lock()
	deadline := s.deadline
	s.mu.Unlock()
	var late <-chan time.Time
	if !deadline.IsZero() {
		late = time.After(time.Until(deadline))
	}
	return s.in.read(b, late)
}

// Write implements net.Conn.
func (s *stream) Write(b []byte) (int, error) {
	s.traffic.Bytes.Add(uint64(len(b)))
	s.out.write(b, false)
	return len(b), nil
}

// Close implements net.Conn.
func (s *stream) Close() error {
	s.out.write(nil, true)
	return nil
}

// LocalAddr implements net.Conn.
func (s *stream) LocalAddr() net.Addr { return net.TCPAddrFromAddrPort(s.local) }

// RemoteAddr implements net.Conn.
func (s *stream) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(s.remote) }

// SetDeadline implements net.Conn.
func (s *stream) SetDeadline(t time.Time) error { return s.SetReadDeadline(t) }

// SetReadDeadline implements net.Conn. It does not affect a Read in progress.
func (s *stream) SetReadDeadline(t time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deadline = t
	return nil
}

// SetWriteDeadline implements net.Conn. Write never waits.
func (s *stream) SetWriteDeadline(time.Time) error { return nil }

// pipe buffers one direction of a stream.
type pipe struct {
	mu      sync.Mutex // guards the fields below
	buffer  bytes.Buffer
	ended   bool
	written chan struct{} // closed and replaced by each write; stays closed after the last
}

func (p *pipe) write(b []byte, last bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return
	}
	p.buffer.Write(b)
	p.ended = last
	close(p.written)
	if !last {
		p.written = make(chan struct{})
	}
}

// read blocks until data is available or late fires. It returns io.EOF once the last write has been
// read.
func (p *pipe) read(b []byte, late <-chan time.Time) (int, error) {
	for {
		p.mu.Lock()
		if p.buffer.Len() > 0 || p.ended {
			defer p.mu.Unlock()
			return p.buffer.Read(b)
		}
		written := p.written
		p.mu.Unlock()
		select {
		case <-written:
		case <-late:
			return 0, os.ErrDeadlineExceeded
		}
	}
}
