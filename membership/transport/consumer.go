package transport

import (
	"context"
	"net"
	"sync"
)

// consumer hands connections of one kind to the code that claims them, until end is called.
type consumer struct {
	conns chan net.Conn
	ended chan struct{}
	end   func() // closes ended, once
}

func newConsumer() *consumer {
	o := &consumer{conns: make(chan net.Conn), ended: make(chan struct{})}
	o.end = sync.OnceFunc(func() { close(o.ended) })
	return o
}

func (o *consumer) hasEnded() bool { return isClosed(o.ended) }

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// offer waits until conn is claimed. It returns false if the consumer is stopped or ctx is done
// first.
func (o *consumer) offer(ctx context.Context, conn net.Conn) bool {
	if o.hasEnded() {
		return false
	}
	select {
	case o.conns <- conn:
		return true
	case <-o.ended:
		return false
	case <-ctx.Done():
		return false
	}
}

// listener implements net.Listener for a consumer. Several listeners of one consumer share its
// connections.
type listener struct {
	*consumer
	inProcess <-chan net.Conn // may be nil
	addr      net.Addr
	closed    chan struct{}
	close     func() // closes closed, once
}

func newListener(of *consumer, inProcess <-chan net.Conn, addr net.Addr) listener {
	l := listener{consumer: of, inProcess: inProcess, addr: addr, closed: make(chan struct{})}
	l.close = sync.OnceFunc(func() { close(l.closed) })
	return l
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	if !l.hasEnded() && !isClosed(l.closed) {
		select {
		case conn := <-l.conns:
			return conn, nil
		case conn := <-l.inProcess:
			return conn, nil
		case <-l.closed:
		case <-l.ended:
		}
	}
	return nil, &net.OpError{Op: "accept", Net: l.addr.Network(), Addr: l.addr, Err: net.ErrClosed}
}

// Close implements net.Listener.
func (l listener) Close() error {
	l.close()
	return nil
}

// Addr implements net.Listener.
func (l listener) Addr() net.Addr { return l.addr }
