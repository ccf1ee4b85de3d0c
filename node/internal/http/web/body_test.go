package web

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/token"
)

func wantNoPut(t *testing.T, puts chan string) {
	t.Helper()
	select {
	case value := <-puts:
		t.Errorf("put %q, want nothing put", value)
	default:
	}
}

func TestPutNeedsALengthOrChunks(t *testing.T) {
	puts := make(chan string, 100)
	n := start(t, &shelf{limit: 10, put: func(value string) { puts <- value }}, Config{})
	for _, row := range []struct {
		name, headers, body string
		status              int
		code, value         string
	}{
		{"neither", "", "", 411, "length-required", ""},
		{"length", "Content-Length: 3\r\n", "abc", 201, "", "abc"},
		{"length of zero", "Content-Length: 0\r\n", "", 201, "", ""},
		{"chunks", "Transfer-Encoding: chunked\r\n", "3\r\nabc\r\n2\r\nde\r\n0\r\n\r\n", 201, "", "abcde"},
		{"no chunk", "Transfer-Encoding: chunked\r\n", "0\r\n\r\n", 201, "", ""},
		{"chunks up to the limit", "Transfer-Encoding: chunked\r\n", "a\r\n0123456789\r\n0\r\n\r\n", 201, "", "0123456789"},
		{"chunks over the limit", "Transfer-Encoding: chunked\r\n", "b\r\n0123456789a\r\n0\r\n\r\n", 413, "too-large", ""},
		{"chunks that make no sense", "Transfer-Encoding: chunked\r\n", "zz\r\n", 400, "bad-header", ""},
		{"length over the limit", "Content-Length: 11\r\n", "0123456789a", 413, "too-large", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			n := *n
			n.T = t
			c := n.Dial()
			c.Send("PUT /foo HTTP/1.1\r\nHost: x\r\n" + row.headers + "\r\n" + row.body)
			a := c.ReadResponse("PUT")
			if a.StatusCode != row.status || a.Code(t) != row.code {
				t.Fatalf("got %d %s, want %d %s", a.StatusCode, a.Text, row.status, row.code)
			}
			if row.status != 201 {
				wantNoPut(t, puts)
			} else if got := <-puts; got != row.value {
				t.Errorf("value: got %q, want %q", got, row.value)
			}
		})
	}
}

func TestABodyThatIsCutShortWritesNothing(t *testing.T) {
	puts := make(chan string, 100)
	n := start(t, &shelf{put: func(value string) { puts <- value }}, Config{})
	for _, sent := range []string{
		"Content-Length: 10\r\n\r\nabc",
		"Content-Length: 10\r\n\r\n",
		"Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n",
		"Transfer-Encoding: chunked\r\n\r\n3\r\nab",
		"Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n",
	} {
		c := n.Dial()
		c.Send("PUT /foo HTTP/1.1\r\nHost: x\r\n" + sent)
		c.CloseWrite() // the client is still there to read
		if a := c.ReadResponse("PUT"); a.StatusCode != 400 || a.Code(t) != "bad-header" {
			t.Errorf("%q: got %d %s, want 400 bad-header", sent, a.StatusCode, a.Text)
		}
		if _, err := c.Reader.ReadByte(); err != io.EOF {
			t.Errorf("%q: the connection stays open (%v), with the rest of a body to come", sent, err)
		}
		wantNoPut(t, puts)

		c = n.Dial()
		c.Send("PUT /foo HTTP/1.1\r\nHost: x\r\n" + sent)
		c.SetLinger(0)
		c.Close() // the client is gone
	}
	// The server handles connections in any order, so wait for one more response after the
	// truncated requests.
	n.Request("PUT", "/foo", "x")
	if got := <-puts; got != "x" {
		t.Errorf("put %q, want only what arrived whole", got)
	}
	wantNoPut(t, puts)
}

func TestExpectContinueInvitesOnlyBodiesThatWillBeTaken(t *testing.T) {
	puts := make(chan string, 100)
	n := start(t, &shelf{limit: 10, put: func(value string) { puts <- value }}, Config{})
	expect := func(request string, length int) *webtest.Conn {
		c := n.Dial()
		c.Send(fmt.Sprintf("%s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\nExpect: 100-continue\r\n\r\n", request, length))
		return c
	}
	c := expect("PUT /foo", 10)
	if a := c.ReadResponse("PUT"); a.StatusCode != http.StatusContinue {
		t.Fatalf("body that fits: got %d, want 100", a.StatusCode)
	}
	c.Send("0123456789")
	if a := c.ReadResponse("PUT"); a.StatusCode != 201 {
		t.Fatalf("body that fits: got %d, want 201", a.StatusCode)
	}
	if got := <-puts; got != "0123456789" {
		t.Errorf("value: got %q", got)
	}
	for _, row := range []struct {
		request string
		length  int
		status  int
	}{
		{"PUT /foo", 11, 413},
		{"PUT /foo", 300 << 10, 413},
		{"PUT /foo?x=0", 5, 400},
		{"PUT /foo?x", 5, 400},
		{"POST /foo", 5, 405},
		{"PUT /-/nothing", 5, 404},
	} {
		c := expect(row.request, row.length)
		if a := c.ReadResponse("PUT"); a.StatusCode != row.status {
			t.Errorf("%s with %d bytes: got %d, want %d and no 100", row.request, row.length, a.StatusCode, row.status)
		}
		c.CloseWrite()
		if _, err := c.Reader.ReadByte(); err != io.EOF {
			t.Errorf("%s: got %v after the answer, want the end: the body was not sent", row.request, err)
		}
	}
	wantNoPut(t, puts)
}

func TestARefusedClientCanReadTheAnswerAfterSendingAll(t *testing.T) {
	puts := make(chan string, 100)
	n := start(t, &shelf{put: func(value string) { puts <- value }}, Config{})
	// The body exceeds the kernel's buffers, so without draining the connection would be reset.
	body := strings.Repeat("x", 12<<20)
	chunked := fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(body), body)
	for _, row := range []struct {
		request, headers, body string
		status                 int
	}{
		{"PUT /foo", fmt.Sprintf("Content-Length: %d\r\n", len(body)), body, 413},
		{"PUT /foo", "Transfer-Encoding: chunked\r\n", chunked, 413},
		{"PUT /foo?x", fmt.Sprintf("Content-Length: %d\r\n", len(body)), body, 400},
		{"POST /foo", fmt.Sprintf("Content-Length: %d\r\n", len(body)), body, 405},
	} {
		var c *webtest.Conn
		var err error
		for range 3 { // a busy machine may exceed drainTime occasionally
			c = n.Dial()
			c.Send(row.request + " HTTP/1.1\r\nHost: x\r\n" + row.headers + "\r\n")
			if _, err = io.WriteString(c, row.body); err == nil {
				break
			}
		}
		if err != nil {
			t.Fatalf("%s: send: %v", row.request, err)
		}
		if a := c.ReadResponse("PUT"); a.StatusCode != row.status {
			t.Errorf("%s: got %d, want %d", row.request, a.StatusCode, row.status)
		}
		// A fully drained connection can carry the next request.
		c.Send("GET /foo HTTP/1.1\r\nHost: x\r\n\r\n")
		if a := c.ReadResponse("GET"); a.StatusCode != 200 {
			t.Errorf("%s: next request on the connection: got %d, want 200", row.request, a.StatusCode)
		}
	}
	wantNoPut(t, puts)
}

func TestDrainingARefusedBodyEnds(t *testing.T) {
	webtest.Parallel(t)
	n := start(t, new(shelf), Config{})
	c := n.Dial()
	started := time.Now()
	c.Send("PUT /foo HTTP/1.1\r\nHost: x\r\nContent-Length: 2000000\r\n\r\nabc") // the rest never follows
	if a := c.ReadResponse("PUT"); a.StatusCode != 413 {
		t.Fatalf("got %d, want 413", a.StatusCode)
	}
	if waited := time.Since(started); waited > drainTime/2 {
		t.Errorf("the answer came after %v, want it before the rest of the body is waited for", waited)
	}
	if _, err := c.Reader.ReadByte(); err != io.EOF {
		t.Errorf("got %v after the answer, want the connection closed within %v", err, drainTime)
	}
}

func TestTheRestOfARefusedBodyIsNoRequest(t *testing.T) {
	webtest.Parallel(t)
	n := start(t, new(shelf), Config{})
	const rest = "GET /foo HTTP/1.1\r\nHost: x\r\n\r\n"
	c := n.Dial()
	c.Send(fmt.Sprintf("POST /foo HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\nabc", 3+len(rest)))
	if a := c.ReadResponse("POST"); a.StatusCode != 405 {
		t.Fatalf("got %d, want 405", a.StatusCode)
	}
	if err := c.SetReadDeadline(time.Now().Add(5 * drainTime)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Reader.ReadByte(); err != io.EOF { // the server has stopped draining
		t.Errorf("got %v after the answer, want the connection closed after %v", err, drainTime)
	}
	_, _ = io.WriteString(c, rest) // the connection is closed, or should be
	if line, err := c.Reader.ReadString('\n'); err == nil {
		t.Errorf("the rest of the body was answered: %q", line)
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestABodyThatMakesProgressGetsMoreTimeAndOneThatTricklesDoesNot(t *testing.T) {
	// net/http enforces the deadline. The test checks that it is renewed after each ProgressBytes,
	// and cleared once the body is complete.
	var deadlines []time.Time
	site := (&shelf{put: func(string) {
		if last := deadlines[len(deadlines)-1]; !last.IsZero() {
			t.Errorf("deadline %v stands while the request is under way", last)
		}
	}}).site(Config{})
	r, err := http.NewRequest("PUT", "/foo", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.RequestURI, r.ContentLength = "/foo", 3*clientconn.ProgressBytes+1
	var w *deadlineWriter
	for _, atOnce := range []int{clientconn.ProgressBytes, clientconn.ProgressBytes / 8, 1} {
		deadlines = nil
		w = &deadlineWriter{header: http.Header{}, deadlines: &deadlines}
		slow := strings.NewReader(strings.Repeat("x", 3*clientconn.ProgressBytes+1))
		r.Body = io.NopCloser(readerFunc(func(p []byte) (int, error) { return slow.Read(p[:min(len(p), atOnce)]) }))
		site.ServeHTTP(w, r)
		// One initial deadline, and one after each 64 KiB. Larger pieces may need one fewer.
		if got := len(deadlines) - 1; w.status != 201 || got < 3 || got > 4 {
			t.Errorf("%d bytes at once: got status %d after %d deadlines, want 201 after 3 or 4 and one that ends them", atOnce, w.status, got)
		}
	}

	deadlines = nil
	w = &deadlineWriter{header: http.Header{}, deadlines: &deadlines}
	r.Body = io.NopCloser(readerFunc(func([]byte) (int, error) { return 0, os.ErrDeadlineExceeded }))
	site.ServeHTTP(w, r)
	if w.status != 408 || !strings.Contains(w.body.String(), `"urn:snakes:error:timeout"`) {
		t.Errorf("body that never comes: got %d %s, want 408 timeout", w.status, w.body.String())
	}
}

// deadlineWriter is an http.ResponseWriter that records its read deadlines.
type deadlineWriter struct {
	header    http.Header
	status    int
	body      strings.Builder
	deadlines *[]time.Time
}

func (w *deadlineWriter) Header() http.Header         { return w.header }
func (w *deadlineWriter) Write(b []byte) (int, error) { return w.body.Write(b) }
func (w *deadlineWriter) WriteHeader(status int)      { w.status = status }

func (w *deadlineWriter) SetReadDeadline(t time.Time) error {
	*w.deadlines = append(*w.deadlines, t)
	return nil
}

func TestAChunkedBodyHoldsMemoryInProportionToItsSize(t *testing.T) {
	const limit = 1<<20 + 1000
	memory := backpressure.NewLimiter(limit)
	held := make(chan int64, 1)
	n := webtest.Start(t, NewServer(NewMux(Config{}, func(route HandleFunc) {
		route(KeyPath, token.None, func(w *Response, r *http.Request) error {
			_, err := w.Body(r, limit, memory)
			used := memory.Used()
			w.ReleaseMemory()
			held <- used
			return err
		}, http.MethodPut)
	}), nil).Server, nil)
	for size, want := range map[int]int64{1000: 0, 20_000: 32 << 10, 300_000: 512 << 10, limit: limit + 1} {
		c := n.Dial()
		c.Send(fmt.Sprintf("PUT /foo HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", size, make([]byte, size)))
		if a, got := c.ReadResponse("PUT"), <-held; a.StatusCode != 200 || got != want || memory.Used() != 0 {
			t.Errorf("%d bytes: got status %d with %d bytes held and %d left, want 200 with %d", size, a.StatusCode, got, memory.Used(), want)
		}
	}
}
