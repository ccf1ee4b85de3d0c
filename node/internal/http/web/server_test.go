package web

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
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

// When the shutdown starts, one request is still arriving and another is being handled.
func TestWhatWasAcceptedIsAnswered(t *testing.T) {
	entered, leave := make(chan struct{}), make(chan struct{})
	s := NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			close(entered)
			<-leave
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	}), nil)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := s.Start(l)
	send := func(text string) net.Conn {
		t.Helper()
		conn, err := net.Dial("tcp", l.Addr().String())
		if err == nil {
			_, err = io.WriteString(conn, text)
		}
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	idle := send("GET / HTTP/1.1\r\nHost: x\r\n\r\n")
	if _, err := idle.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	begun := send("GET /begun HTTP/1.1\r\n") // accepted before the next one, as they queue
	slow := send("GET /slow HTTP/1.1\r\nHost: x\r\n\r\n")
	<-entered
	drained := make(chan error, 1)
	go func() { drained <- s.Drain(t.Context()) }()
	<-served
	if _, err := io.Copy(io.Discard, idle); err != nil { // until it is closed, which comes first
		t.Error(err)
	}
	_ = idle.Close() // now closed on both sides
	if _, err := io.WriteString(begun, "Host: x\r\n\r\n"); err != nil {
		t.Error(err)
	}
	for _, conn := range []net.Conn{begun, slow} {
		if conn == slow {
			close(leave)
		}
		answer, err := io.ReadAll(conn)
		if !strings.HasPrefix(string(answer), "HTTP/1.1 503 ") || err != nil {
			t.Errorf("got %q, %v; want an answer", answer, err)
		}
		_ = conn.Close() // all was read
	}
	if err := <-drained; err != nil {
		t.Error(err)
	}
}
