package webtest

import (
	"bufio"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// Node is an HTTP server under test, which may be a whole node or only some of its routes.
type Node struct {
	T       testing.TB
	Address string
	Client  *http.Client
}

// Start runs server until the test ends, and fails the test if a goroutine leaks. If listen is not
// nil, it wraps the listener.
func Start(t testing.TB, server *http.Server, listen func(net.Listener) net.Listener) *Node {
	t.Helper()
	CheckLeaks(t)
	at := httptest.NewUnstartedServer(nil)
	at.Config = server
	if listen != nil {
		at.Listener = listen(at.Listener)
	}
	at.Start()
	t.Cleanup(at.Close)
	client := &http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return &Node{T: t, Address: at.Listener.Addr().String(), Client: client}
}

// An Reply is a response whose body has been read.
type Reply struct {
	*http.Response
	Text string
}

// Problem decodes the body as problem+json. It fails the test if a required field is missing or
// wrong.
func (a Reply) Problem(t testing.TB) map[string]any {
	t.Helper()
	if got := a.Header.Get("Content-Type"); got != "application/problem+json" {
		t.Fatalf("content type: got %q, want application/problem+json; body %q", got, a.Text)
	}
	if !strings.HasSuffix(a.Text, "}\n") || strings.Count(a.Text, "\n") != 1 {
		t.Errorf("problem: got %q, want one line", a.Text)
	}
	var p map[string]any
	if err := json.Unmarshal([]byte(a.Text), &p); err != nil {
		t.Fatalf("problem: %v in %q", err, a.Text)
	}
	for _, field := range []string{"type", "title", "detail"} {
		if text, _ := p[field].(string); text == "" {
			t.Errorf("problem has no %s: %s", field, a.Text)
		}
	}
	if got := p["status"]; got != float64(a.StatusCode) {
		t.Errorf("status in problem: got %v, want %d", got, a.StatusCode)
	}
	if got := p["node"]; got != "node-a" {
		t.Errorf("node in problem: got %v, want node-a", got)
	}
	want := a.Header.Get("X-Request-Id")
	if got := p["request_id"]; got != want || got == "" {
		t.Errorf("request_id in problem: got %q, want %q as in the header", got, want)
	}
	return p
}

// Code returns the error code of the response, or "" for a status below 400.
func (a Reply) Code(t testing.TB) string {
	t.Helper()
	if a.StatusCode < 400 {
		return ""
	}
	kind, _ := a.Problem(t)["type"].(string)
	code, found := strings.CutPrefix(kind, "urn:snakes:error:")
	if !found {
		t.Errorf("problem type: got %q, want a urn:snakes:error", kind)
	}
	return code
}

// Request sends a request. headers holds pairs of name and value, and may include Host.
func (n *Node) Request(method, path, body string, headers ...string) Reply {
	n.T.Helper()
	r, err := http.NewRequestWithContext(n.T.Context(), method, "http://"+n.Address+path, strings.NewReader(body))
	if err != nil {
		n.T.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	r.Host = r.Header.Get("Host")
	resp, err := n.Client.Do(r)
	if err != nil {
		n.T.Fatalf("%s %s: %v", method, path, err)
	}
	return n.Read(resp)
}

// Read reads the whole response and closes its body.
func (n *Node) Read(resp *http.Response) Reply {
	n.T.Helper()
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		n.T.Fatalf("read response: %v", err)
	}
	return Reply{resp, string(text)}
}

// Dial returns a connection for requests that no client library would send.
func (n *Node) Dial() *Conn {
	n.T.Helper()
	conn, err := net.Dial("tcp", n.Address)
	if err != nil {
		n.T.Fatal(err)
	}
	n.T.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(10 * time.Second))
	return &Conn{conn.(*net.TCPConn), n, bufio.NewReader(conn)}
}

// Conn is a connection on which a test can send arbitrary bytes.
type Conn struct {
	*net.TCPConn
	n      *Node
	Reader *bufio.Reader
}

// Send sends text unchanged.
func (c *Conn) Send(text string) {
	c.n.T.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		c.n.T.Fatalf("send: %v", err)
	}
}

// ReadResponse reads the response to a request with the given method.
func (c *Conn) ReadResponse(method string) Reply {
	c.n.T.Helper()
	resp, err := http.ReadResponse(c.Reader, &http.Request{Method: method})
	if err != nil {
		c.n.T.Fatalf("read response: %v", err)
	}
	return c.n.Read(resp)
}

// Raw sends a request line and header lines without validating them, and returns the response.
func (n *Node) Raw(requestLine string, headers ...string) Reply {
	n.T.Helper()
	c := n.Dial()
	c.Send(requestLine + "\r\nHost: x\r\n" + strings.Join(append(headers, ""), "\r\n") + "\r\n")
	method, _, _ := strings.Cut(requestLine, " ")
	return c.ReadResponse(method)
}

// Await polls until condition is true, and fails the test after 30 s.
func Await(t testing.TB, what string, condition func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !condition(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("no %s within 30 s", what)
		}
	}
}
