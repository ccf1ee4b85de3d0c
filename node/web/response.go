package web

import (
	"bufio"
	"cmp"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/node/internal/clientconn"
	"github.com/protocol7/snakes/node/internal/wire"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication"
)

// PlainText is the content type of answers in text, and of values that were put without one.
const PlainText = wire.PlainText

// Response is an http.ResponseWriter that also has what the request log and error answers need.
type Response struct {
	http.ResponseWriter
	// ID names the request in its answer and in the log.
	ID string
	// Pattern is the path of the request as its route was registered, such as "/{key}"; "" if no route
	// has the path.
	Pattern string
	// Grant is what the client may do. The guard sets it, and subrequests inherit it. It is zero if the
	// request has no valid token, and has the write role if the node has no tokens.
	Grant token.Grant
	// Quiet keeps a 5xx, or a slow answer, from being logged as a warning.
	Quiet bool
	// Err is the error that the answer describes, for the log.
	Err error
	// MaxWait is how long the request may wait for each Limiter; 0 means maxWait.
	MaxWait time.Duration

	mux    *Mux
	conn   *clientconn.Tracked // nil in tests of handlers
	status int                 // 0 until the header is sent
	bytes  int64
	memory reservation
	// values are those of the headers from Set. Answers with a value need no more than this.
	values [10]string
	used   int
}

// Set sets a header of the answer. name is in canonical form. Unlike http.Header.Set it allocates
// nothing.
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

// Write implements http.ResponseWriter.
func (w *Response) Write(b []byte) (int, error) {
	w.status = cmp.Or(w.status, http.StatusOK)
	n, err := w.ResponseWriter.Write(b)
	w.bytes += int64(n)
	return n, err
}

// Unwrap is for http.ResponseController.
func (w *Response) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Send sends a whole answer. It returns nil, so that a handler can end with it.
func (w *Response) Send(status int, contentType string, body []byte) error {
	h := w.Header()
	h.Set("Content-Type", contentType)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = w.Write(body) // it fails for a HEAD, and if the client has left
	return nil
}

// SetAcks tells the client how many replicas took part. The zero Receipt means that none were
// asked.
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

// SendEarly sends an answer while the client may still be sending its body, and then discards the
// rest of the body within limits. If the connection were closed on unread data, a client that sends
// everything before it reads would lose the answer.
//
// A client that waits for "100 Continue" gets the answer instead: after an answer net/http does not
// ask for the body any more.
func (w *Response) SendEarly(r *http.Request, status int, contentType string, body []byte) {
	control := http.NewResponseController(w)
	// Both calls fail only without a connection; then there is no body to discard.
	drains := r.ContentLength != 0 && control.EnableFullDuplex() == nil && control.SetReadDeadline(time.Now().Add(drainTime)) == nil
	if drains && r.ContentLength > drainBytes {
		w.Header().Set("Connection", "close")
	}
	_ = w.Send(status, contentType, body) // it returns nil
	if !drains || control.Flush() != nil {
		return
	}
	w.conn.SetWaiting(time.Now())
	if !w.drainBody(r.Body) {
		// If little is left, net/http keeps the connection and takes the rest for the next request
		// (body.Close in net/http/transfer.go). Behind a proxy, the sender of that text could so
		// make a request in the name of another client.
		panic(http.ErrAbortHandler)
	}
}

// Hijack takes the connection from net/http, for another protocol. The request is counted and
// logged with status 101.
func (w *Response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.status = http.StatusSwitchingProtocols
		w.Quiet = true
	}
	return conn, buffered, err
}

// PreventEviction keeps the connection open when there are too many, because a member of the
// cluster uses it.
func (w *Response) PreventEviction() { w.conn.PreventEviction() }

// Observe counts a request that came on the connection after Hijack, and returns the level at which
// to log it, or hclog.NoLevel.
func (w *Response) Observe(method, path string, status int, took time.Duration) hclog.Level {
	return w.mux.countRequest(method, path, status, took, false)
}
