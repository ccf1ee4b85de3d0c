package clientconn

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Redis clients may be idle for hours, so the header timeout must not apply to them.
func TestAConnectionIsGivenAwayWithoutTheDeadlineForARequest(t *testing.T) {
	client, server := net.Pipe()
	defer client.Close()
	var given *Conn
	c := &splitConn{Conn: server, takeOver: func(c *Conn) { given = c }}
	_ = c.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	go func() { _, _ = io.WriteString(client, "PING\r\n") }()
	if _, err := c.Read(make([]byte, 4096)); err != io.EOF || given == nil {
		t.Fatalf("got %v, want the connection given away", err)
	}
	time.AfterFunc(100*time.Millisecond, func() { _, _ = io.WriteString(client, "PING\r\n") })
	sent := make([]byte, len("PING\r\nPING\r\n"))
	if _, err := io.ReadFull(given, sent); err != nil {
		t.Errorf("the second command: %v", err)
	}
}

func TestHeaderTimeoutOnTLSStartsWithTheFirstByte(t *testing.T) {
	example := httptest.NewUnstartedServer(nil) // for its certificate
	example.StartTLS()
	example.Close()
	for sent, want := range map[string]error{"PING\r\n": io.EOF, "GET /fo": os.ErrDeadlineExceeded} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			defer near.Close()
			defer far.Close()
			client := tls.Client(near, &tls.Config{InsecureSkipVerify: true})
			server := &tlsConn{tls.Server(far, &tls.Config{Certificates: example.TLS.Certificates, SessionTicketsDisabled: true}), NewLimiter(), hclog.NewNullLogger()}
			go func() {
				if client.Handshake() == nil {
					time.Sleep(time.Hour)
					_, _ = io.WriteString(client, sent)
				}
			}()
			server.ConnectionState()
			c := &splitConn{Conn: server, takeOver: func(*Conn) {}}
			_ = c.SetReadDeadline(time.Now().Add(HeaderTime)) // as net/http does
			started := time.Now()
			_, err := c.Read(make([]byte, 4096))
			if waited := time.Since(started); !errors.Is(err, want) || waited < time.Hour || waited > time.Hour+HeaderTime {
				t.Errorf("%q: got %v after %v, want %v after an hour", sent, err, waited, want)
			}
		})
	}
}
