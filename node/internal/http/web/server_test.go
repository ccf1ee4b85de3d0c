package web

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// A load balancer may reuse a connection until its own idle timeout, so the server's must be
// longer.
func TestAConnectionOutlastsLoadBalancers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		theirs, ours := net.Pipe()
		s := NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }), nil)
		served := s.Start(&pipeListener{conn: ours, closed: make(chan struct{})})
		answers := bufio.NewReader(theirs)
		for _, idle := range []time.Duration{0, 601 * time.Second} {
			time.Sleep(idle)
			if _, err := io.WriteString(theirs, "GET / HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
				t.Fatalf("after %v: %v", idle, err)
			}
			if _, err := http.ReadResponse(answers, nil); err != nil {
				t.Fatalf("after %v: %v", idle, err)
			}
		}
		_ = s.Close() // and with it the connection
		<-served
	})
}

// pipeListener accepts one connection.
type pipeListener struct {
	conn   net.Conn
	closed chan struct{}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	if conn := l.conn; conn != nil {
		l.conn = nil
		return conn, nil
	}
	<-l.closed
	return nil, net.ErrClosed
}

func (l *pipeListener) Close() error {
	select {
	case <-l.closed:
	default:
		close(l.closed)
	}
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
