package web

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
)

// lateConn delays the request for /late after reading it, until the server starts to close the connection.
type lateConn struct {
	net.Conn
	hasRead, isClosing chan struct{}
	closeOnce          sync.Once
}

func (c *lateConn) NetConn() net.Conn { return c.Conn }

func (c *lateConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if strings.Contains(string(p[:n]), "/late") {
		close(c.hasRead)
		<-c.isClosing
	}
	return n, err
}

func (c *lateConn) Close() error {
	c.closeOnce.Do(func() {
		close(c.isClosing)
		time.Sleep(50 * time.Millisecond) // the request reaches the handler while the connection is still open
	})
	return c.Conn.Close()
}

type wrappingListener struct {
	net.Listener
	wrap func(net.Conn) net.Conn
}

func (l wrappingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.wrap(conn), nil
}

func TestADrainExecutesNoRequestOnAConnectionThatItHasClosed(t *testing.T) {
	certified := httptest.NewTLSServer(nil)
	certified.Close()
	for _, hasTLS := range []bool{false, true} {
		var executed atomic.Int64
		s := NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { executed.Add(1) }), nil)
		tcp, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		late := &lateConn{hasRead: make(chan struct{}), isClosing: make(chan struct{})}
		s.Start(wrappingListener{clientconn.NewLimiter().Listen(tcp, nil, hclog.NewNullLogger()), func(c net.Conn) net.Conn {
			late.Conn = c
			if hasTLS {
				late.Conn = tls.Server(c, certified.TLS)
			}
			return late
		}})
		client, err := net.Dial("tcp", tcp.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if hasTLS {
			client = tls.Client(client, &tls.Config{InsecureSkipVerify: true})
		}
		responses := bufio.NewReader(client)
		send := func(path string) {
			if _, err := io.WriteString(client, "POST "+path+" HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n"); err != nil {
				t.Fatal(err)
			}
		}
		send("/first")
		if _, err := http.ReadResponse(responses, nil); err != nil {
			t.Fatal(err)
		}
		send("/late")
		<-late.hasRead
		if err := s.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		s.open.Wait()
		if _, err := http.ReadResponse(responses, nil); err == nil || executed.Load() != 1 {
			t.Errorf("TLS %v: got error %v after %d executed requests, want a disconnect after 1", hasTLS, err, executed.Load())
		}
	}
}
