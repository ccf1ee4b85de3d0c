package web

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// PlainText is the content type of text responses, and of values that were stored without a type.
const PlainText = wire.PlainText

// Response is an http.ResponseWriter with the state of one request.
type Response struct {
	http.ResponseWriter
	// ID identifies the request in the response and in the log.
	ID string
	// Pattern is the path with which the route was registered, such as "/{key}". It is empty if no
	// route matches.
	Pattern string
	// Grant is what the client may do. The guard sets it, and subrequests inherit it. It is zero if
	// the request has no valid token, and has the write role if the node has no tokens.
	Grant token.Grant
	// Application is the holder of Grant, or nil if the node has no tokens.
	Application *backpressure.Application
	// Quiet suppresses the warning for a slow response or a status above 500.
	Quiet bool
	// IsWaiting marks a request that takes as long as its client chooses. It is never logged as slow, and stays out
	// of the latency metrics.
	IsWaiting bool
	// IsCounted is set if the handler has counted the request in the traffic of its token.
	IsCounted bool
	// Indent makes Send indent a JSON body.
	Indent bool
	// Err is the error that the response reports, for the log.
	Err error
	// MaxWait is how long the request may wait for each limiter. 0 means [backpressure.MaxWait].
	MaxWait time.Duration

	mux    *Mux
	conn   *clientconn.Tracked // nil in tests of handlers
	status int                 // 0 until the header is sent
	bytes  int64
	memory reservation
	// values is the backing array for the header values of Set. It suffices for a GET of a key.
	values [10]string
	used   int
}

// SetErr sets Err, for a handler that knows w only through an interface.
func (w *Response) SetErr(err error) { w.Err = err }

// SetMaxWait sets MaxWait, for a handler that knows w only through an interface.
func (w *Response) SetMaxWait(d time.Duration) { w.MaxWait = d }

// Set sets a response header, whose name must be in canonical form. Unlike http.Header.Set, it
// usually does not allocate.
func (w *Response) Set(name, value string) {
	if w.used == len(w.values) {
		w.Header()[name] = []string{value}
		return
	}
	slot := w.values[w.used : w.used+1 : w.used+1]
	slot[0] = value
	w.used++
	w.Header()[name] = slot
}

// WriteHeader implements http.ResponseWriter.
func (w *Response) WriteHeader(status int) {
	w.status = cmp.Or(w.status, status)
	w.ResponseWriter.WriteHeader(status)
}

// ProgressReporter returns a function that sends the interim response 102, at most once per second. The function does
// nothing unless the request has "Prefer: processing" and "Expect: 100-continue". A proxy that cannot relay interim
// responses, such as nginx, removes the latter.
func (w *Response) ProgressReporter(r *http.Request) func() {
	if r.Header.Get("Prefer") != "processing" || r.Header.Get("Expect") == "" {
		return func() {}
	}
	var last time.Time
	return func() {
		if time.Since(last) >= time.Second {
			last = time.Now()
			w.ResponseWriter.WriteHeader(http.StatusProcessing)
		}
	}
}

// Write implements http.ResponseWriter.
func (w *Response) Write(b []byte) (int, error) {
	w.status = cmp.Or(w.status, http.StatusOK)
	n, err := w.ResponseWriter.Write(b)
	w.bytes += int64(n)
	return n, err
}

// BodyBytes returns how many bytes of the body have been written.
func (w *Response) BodyBytes() int64 { return w.bytes }

// Unwrap returns the underlying writer, for http.ResponseController.
func (w *Response) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Send sends a complete response. It always returns nil, so that a handler can return its result.
func (w *Response) Send(status int, contentType string, body []byte) error {
	if w.Indent && contentType == "application/json" {
		var indented bytes.Buffer
		if err := json.Indent(&indented, body, "", "  "); err != nil {
			return err
		}
		body = indented.Bytes()
	}
	h := w.Header()
	h.Set("Content-Type", contentType)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails for HEAD, and if the client has disconnected
	return nil
}

// SendJSON is Send for a body that is v as one line of JSON.
func (w *Response) SendJSON(status int, v any) error {
	return w.Send(status, "application/json", wire.EncodeLine(v))
}

// SetAcks sets the header that reports how many replicas responded. It does nothing for the zero
// Receipt.
func (w *Response) SetAcks(r replication.Receipt) {
	if r.N == 0 {
		return
	}
	text := strconv.Itoa(r.Acks) + "/" + strconv.Itoa(r.N)
	if len(r.Missing) > 0 {
		text += "; missing=" + strings.Join(r.Missing, ",")
	}
	w.Set("Snakes-Acks", text)
}

// SendEarly sends a response while the client may still be sending its body, and then discards the
// rest of the body within limits. If the connection closed with unread data, a client that sends
// everything before it reads would lose the response.
//
// A client that waits for "100 Continue" receives the response instead, because net/http no longer
// requests the body after a response.
func (w *Response) SendEarly(r *http.Request, status int, contentType string, body []byte) {
	control := http.NewResponseController(w)
	// Both calls fail only without a connection, and then there is no body to discard.
	drains := r.ContentLength != 0 &&
		control.EnableFullDuplex() == nil &&
		control.SetReadDeadline(time.Now().Add(drainTime)) == nil
	if drains && r.ContentLength > drainBytes {
		w.Header().Set("Connection", "close")
	}
	_ = w.Send(status, contentType, body) // always nil
	if !drains || control.Flush() != nil {
		return
	}
	w.conn.SetWaiting(time.Now())
	if !w.drainBody(r.Body) {
		// If little of the body remains, net/http keeps the connection and parses the remainder as
		// the next request (body.Close in net/http/transfer.go). Behind a proxy, that would allow
		// request smuggling.
		panic(http.ErrAbortHandler)
	}
}

// Hijack takes over the connection for another protocol. The request is counted and logged with
// status 101.
func (w *Response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.status = http.StatusSwitchingProtocols
		w.Quiet = true
	}
	return conn, buffered, err
}

// Conn returns the connection of the request.
func (w *Response) Conn() *clientconn.Tracked { return w.conn }

// PreventEviction keeps the connection open even if there are too many. It is for connections from
// other members.
func (w *Response) PreventEviction() { w.conn.PreventEviction() }

// Observe counts a request that arrived on the connection after Hijack, and returns the level at
// which to log it, or hclog.NoLevel.
func (w *Response) Observe(method, path string, status int, took time.Duration) hclog.Level {
	return w.mux.countRequest(method, path, status, took, false)
}
