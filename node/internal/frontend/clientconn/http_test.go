package clientconn_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership/transport"
	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/test/support/cluster"
)

// vitalPaths are served even above the connection limit.
var vitalPaths = []string{"/-/healthy", "/-/ready", "/-/members", "/-/metrics"}

// shelf is a fake store with HTTP routes.
type shelf struct {
	put func(value string)
	get func(key string) (string, error)
}

func (s *shelf) site(config web.Config) *web.Mux {
	config.Name = func() string { return "node-a" }
	return web.NewMux(config, func(route web.HandleFunc) {
		route(web.KeyPath, token.Read, s.onGet, http.MethodGet)
		route(web.KeyPath, token.Write, s.onPut, http.MethodPut)
		for _, path := range vitalPaths {
			route(path, token.Read, s.onGet, http.MethodGet)
		}
		route(wire.PeerPath+"ask", token.Admin, func(w *web.Response, _ *http.Request) error {
			w.PreventEviction()
			return w.Send(http.StatusOK, web.PlainText, nil)
		}, http.MethodPost)
	})
}

func (s *shelf) onGet(w *web.Response, r *http.Request) error {
	if s.get == nil {
		return w.Send(http.StatusOK, web.PlainText, []byte("some value"))
	}
	value, err := s.get(strings.TrimPrefix(web.Path(r), "/"))
	if err != nil {
		return err
	}
	return w.Send(http.StatusOK, web.PlainText, []byte(value))
}

func (s *shelf) onPut(w *web.Response, r *http.Request) error {
	value, err := w.Body(r, 1<<20, backpressure.NewLimiter(1<<30))
	if err != nil {
		return err
	}
	if s.put != nil {
		s.put(string(value))
	}
	w.WriteHeader(http.StatusCreated)
	return nil
}

func awaitOpen(t *testing.T, d *clientconn.Limiter, want int) {
	t.Helper()
	cluster.Await(t, 10*time.Second, fmt.Sprintf("%d connections", want), func() error {
		if open, _ := d.Stats(); open != want {
			return fmt.Errorf("%d are open", open)
		}
		return nil
	})
}

func TestConnectionsThatKeepTheNodeWaitingAreEvicted(t *testing.T) {
	for name, first := range map[string]string{
		"slow headers": "GET /foo HTTP/1.1\r\nHost:",
		"slow bodies":  "PUT /foo HTTP/1.1\r\nHost: x\r\nContent-Length: 100000\r\n\r\nx",
		"idle":         "GET /foo HTTP/1.1\r\nHost: x\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			d := clientconn.NewTestLimiter(8, 2)
			n := startBehind(t, d, new(shelf))
			var slow []*webtest.Conn
			for i := range d.Connections {
				c := n.Dial()
				c.Send(first)
				if name == "idle" {
					c.ReadResponse("GET")
				}
				slow = append(slow, c)
				awaitOpen(t, d, i+1)
			}
			webtest.Await(t, "answer to others", func() bool {
				d.MakeEvictable()
				a := n.Request("GET", "/foo", "")
				if a.StatusCode != 200 && a.Code(t) != "overloaded" { // possible until the server has read from all connections
					t.Fatalf("got %d %s beside them, want 200", a.StatusCode, a.Text)
				}
				return a.StatusCode == 200
			})
			ends := make(chan error, len(slow))
			for _, c := range slow {
				_ = c.SetDeadline(time.Now().Add(time.Minute))
				go func() {
					_, err := c.Reader.ReadByte() // returns only when the connection closes
					ends <- err
				}()
			}
			if err := <-ends; err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the first one read ended with %v, want its connection closed", err)
			}
			if _, evicted := d.Stats(); evicted == 0 || evicted >= uint64(len(slow)) {
				t.Errorf("%d of %d had to go, want some", evicted, len(slow))
			}
		})
	}
}

// A connection whose client does not read its response counts as waiting.
func TestConnectionsThatTakeNoAnswerAreEvicted(t *testing.T) {
	s := &shelf{get: func(key string) (string, error) {
		if key == "large" { // more than sockets can buffer
			return strings.Repeat("x", 14<<20), nil
		}
		return "some value", nil
	}}
	d := clientconn.NewTestLimiter(8, 2)
	n := startBehind(t, d, s)
	for i := range d.Connections {
		n.Dial().Send("GET /large HTTP/1.1\r\nHost: x\r\n\r\n")
		awaitOpen(t, d, i+1)
	}
	webtest.Await(t, "answer to others", func() bool { return n.Request("GET", "/foo", "").StatusCode == 200 })
	if _, evicted := d.Stats(); evicted == 0 {
		t.Error("no connection was evicted")
	}
}

func TestConnectionsThatWorkAndThoseOfPeersStay(t *testing.T) {
	began, hang := make(chan struct{}), make(chan struct{})
	s := &shelf{put: func(string) {
		began <- struct{}{}
		<-hang
	}}
	d := clientconn.NewTestLimiter(4, 2)
	n := startBehind(t, d, s)
	peer := n.Dial()
	ask := "POST " + wire.PeerPath + "ask HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n"
	peer.Send(ask)
	if a := peer.ReadResponse("POST"); a.StatusCode != 200 {
		t.Fatalf("peer: got %d %s", a.StatusCode, a.Text)
	}
	var working []*webtest.Conn
	for range d.Connections - 1 {
		c := n.Dial()
		c.Send("PUT /foo HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\nx")
		<-began
		working = append(working, c)
	}
	d.MakeEvictable() // old enough to be evicted if they were waiting
	for range 3 {
		a := n.Request("GET", "/foo", "")
		if a.Header.Get("Access-Control-Allow-Origin") == "" {
			t.Error("above their number: a page of another site may not read why")
		}
		if a.StatusCode != 503 || a.Code(t) != "overloaded" || a.Header.Get("Retry-After") == "" || !a.Close {
			t.Errorf("above their number: got %d %s, close %v; want 503 overloaded, and the connection closed", a.StatusCode, a.Text, a.Close)
		}
		for _, path := range vitalPaths {
			if a := n.Request("GET", path, ""); a.StatusCode != 200 {
				t.Errorf("%s above their number: got %d, want 200", path, a.StatusCode)
			}
		}
		peer.Send(ask)
		if a := peer.ReadResponse("POST"); a.StatusCode != 200 {
			t.Errorf("peer beside them: got %d", a.StatusCode)
		}
	}
	// Silent connections in the spare slots must be evicted too.
	for range 10 {
		n.Dial()
	}
	if a := n.Request("GET", "/-/healthy", ""); a.StatusCode != 200 {
		t.Errorf("healthy beside silent ones: got %d, want 200", a.StatusCode)
	}
	close(hang)
	for _, c := range working {
		if a := c.ReadResponse("PUT"); a.StatusCode != 201 {
			t.Errorf("a request that was under way: got %d, want 201", a.StatusCode)
		}
	}
}

// startSplit starts a node that gives connections without HTTP to takeOver.
func startSplit(t *testing.T, d *clientconn.Limiter, takeOver func(*clientconn.Conn)) *webtest.Node {
	t.Helper()
	return webtest.Start(t, web.NewServer((&shelf{}).site(web.Config{}), nil).Server, func(l net.Listener) net.Listener {
		return clientconn.SplitHTTP(d.Listen(l, nil, nil), takeOver)
	})
}

func TestTheFirstLineTellsWhoseConnectionItIs(t *testing.T) {
	taken := make(chan *clientconn.Conn, 1)
	d := clientconn.NewTestLimiter(8, 2)
	n := startSplit(t, d, func(c *clientconn.Conn) { taken <- c })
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
		if answer := client.ReadResponse("GET"); answer.StatusCode == 0 {
			t.Errorf("%.40q: no answer", sent)
		}
	}
	if len(taken) > 0 {
		t.Error("a request was taken for something else")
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
	server := web.NewServer((&shelf{}).site(web.Config{}), nil)
	defer server.Close()
	server.Start(clientconn.SplitHTTP(clientconn.NewLimiter().Listen(port.Requests(), config, hclog.NewNullLogger()), func(c *clientconn.Conn) {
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

// startBehind serves s behind the connection limiter d.
func startBehind(t *testing.T, d *clientconn.Limiter, s *shelf) *webtest.Node {
	t.Helper()
	t.Cleanup(func() {
		if open, _ := d.Stats(); open != 0 {
			t.Errorf("%d connections are still counted", open)
		}
	})
	config := web.Config{AllowOrigin: func(w *web.Response, _ *http.Request) bool {
		w.Set("Access-Control-Allow-Origin", "*")
		return false
	}}
	return webtest.Start(t, web.NewServer(s.site(config), nil).Server, func(l net.Listener) net.Listener { return d.Listen(l, nil, nil) })
}
