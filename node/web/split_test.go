package web

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership/transport"
	"github.com/protocol7/snakes/node/web/webtest"
)

// startSplit starts a node that gives connections without HTTP to takeOver.
func startSplit(t *testing.T, d *ConnLimiter, takeOver func(*Conn)) *webtest.Node {
	t.Helper()
	return webtest.Start(t, NewServer((&shelf{}).site(Config{}), nil).Server, func(l net.Listener) net.Listener {
		return SplitHTTP(d.Listen(l, nil, nil), takeOver)
	})
}

func TestTheFirstLineTellsWhoseConnectionItIs(t *testing.T) {
	taken := make(chan *Conn, 1)
	d := newConnLimiter(connLimits{Connections: 8, Spare: 2})
	n := startSplit(t, d, func(c *Conn) { taken <- c })
	for _, sent := range []string{"*1\r\n$4\r\nPING\r\n", "PING\r\n", "GET foo\r\nGET / HTTP/1.1\r\n", "set http://a/ HTTP\n"} {
		for _, pause := range []int{1, 2, len(sent) - 1, len(sent)} { // the client sends the rest a moment later
			client := n.Dial()
			client.Send(sent[:pause])
			client.Send(sent[pause:])
			c := <-taken
			got := make([]byte, len(sent))
			if _, err := io.ReadFull(c, got); err != nil || string(got) != sent {
				t.Errorf("got %q, %v; want %q", got, err, sent)
			}
			if _, err := io.WriteString(c, "+PONG\r\n"); err != nil {
				t.Error(err)
			}
			if answer, err := client.Reader.ReadString('\n'); err != nil || answer != "+PONG\r\n" {
				t.Errorf("%q: got %q, %v", sent, answer, err)
			}
			if open, _ := d.Stats(); open != 1 {
				t.Errorf("%d connections are counted, want 1", open)
			}
			_ = c.Close()
		}
	}
	for _, sent := range []string{"GET /foo HTTP/1.1\r\nHost: x\r\n\r\n", "GET /" + strings.Repeat("x", 9000) + " HTTP/1.1\r\nHost: x\r\n\r\n", "get /foo HTTP/1.1\r\nHost: x\r\n\r\n"} {
		client := n.Dial()
		client.Send(sent[:3])
		client.Send(sent[3:])
		if answer := client.Answer("GET"); answer.StatusCode == 0 {
			t.Errorf("%.40q: no answer", sent)
		}
	}
	if len(taken) > 0 {
		t.Error("a request was taken for something else")
	}
}

// TestAConnectionIsGivenAwayWithoutTheDeadlineForARequest, since other clients are silent for hours.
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

func TestTheFirstLineWithinTLSTellsTheSame(t *testing.T) {
	example := httptest.NewUnstartedServer(nil) // for its certificate
	example.StartTLS()
	defer example.Close()
	port, err := transport.Listen(transport.Config{Bind: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	config := &tls.Config{Certificates: example.TLS.Certificates}
	server := NewServer((&shelf{}).site(Config{}), nil)
	defer server.Close()
	server.Start(SplitHTTP(NewConnLimiter().Listen(port.Requests(), config, hclog.NewNullLogger()), func(c *Conn) {
		_, _ = fmt.Fprintf(c, "tls %t", c.HasTLS)
		_ = c.Close()
	}))
	for sent, want := range map[string]string{"PING\r\n": "tls true", "GET /foo HTTP/1.0\r\n\r\n": "HTTP/1.0 200 OK"} {
		client, err := tls.Dial("tcp", port.Addr().String(), &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		_ = client.SetDeadline(time.Now().Add(10 * time.Second))
		_, _ = io.WriteString(client, sent)
		if answer, _ := io.ReadAll(client); !strings.HasPrefix(string(answer), want) {
			t.Errorf("%q: got %.60q, want %q", sent, answer, want)
		}
		_ = client.Close()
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
			server := &tlsConn{tls.Server(far, &tls.Config{Certificates: example.TLS.Certificates, SessionTicketsDisabled: true}), hclog.NewNullLogger()}
			go func() {
				if client.Handshake() == nil {
					time.Sleep(time.Hour)
					_, _ = io.WriteString(client, sent)
				}
			}()
			server.ConnectionState()
			c := &splitConn{Conn: server, takeOver: func(*Conn) {}}
			_ = c.SetReadDeadline(time.Now().Add(headerTime)) // as net/http does
			started := time.Now()
			_, err := c.Read(make([]byte, 4096))
			if waited := time.Since(started); !errors.Is(err, want) || waited < time.Hour || waited > time.Hour+headerTime {
				t.Errorf("%q: got %v after %v, want %v after an hour", sent, err, waited, want)
			}
		})
	}
}
