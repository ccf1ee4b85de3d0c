package web

import (
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
)

// defaultStallTimeout is how long a client may read nothing of a stream or a backup.
const defaultStallTimeout = 10 * time.Second

// BodyWriter writes a response body of any length, with a timeout for each chunk. It does not
// buffer.
type BodyWriter struct {
	w       io.Writer
	control *http.ResponseController
	timeout time.Duration
	// Err is set when the client has disconnected or is too slow. Further writes then fail.
	Err error
}

// StartStreaming sends the headers of a response of unlimited duration. Write its body with
// [Response.Writer].
func (w *Response) StartStreaming(contentType string) {
	h := w.Header()
	h.Set("Content-Type", contentType)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Accel-Buffering", "no") // otherwise nginx buffers the response
	w.Quiet = true                   // a long duration is normal
	w.WriteHeader(http.StatusOK)
}

// Writer returns a writer for the response body. The caller must call its ClearDeadline when done.
func (w *Response) Writer() *BodyWriter {
	return &BodyWriter{w: w, control: http.NewResponseController(w), timeout: w.mux.StallTimeout}
}

// Write implements io.Writer.
func (b *BodyWriter) Write(data []byte) (written int, err error) {
	for b.Err == nil && written < len(data) {
		b.Err = b.control.SetWriteDeadline(time.Now().Add(b.timeout))
		if b.Err != nil {
			break
		}
		var n int
		n, b.Err = b.w.Write(data[written:min(len(data), written+clientconn.WriteChunk)])
		written += n
	}
	return written, b.Err
}

// ClearDeadline restores the default write timeout for the next request on the connection.
func (b *BodyWriter) ClearDeadline() {
	_ = b.control.SetWriteDeadline(time.Time{}) // fails only without a connection
}

// BodyReader reads a request body of any length. The client must send [clientconn.ProgressBytes]
// within each [clientconn.ProgressTime].
type BodyReader struct {
	w         *Response
	body      io.Reader
	isExpired bool // the next Read must renew the deadline
	isWaiting bool // the connection can be evicted while the body is read
	arrived   int  // bytes read since the deadline was set
	// Err is the read error, if any. It is os.ErrDeadlineExceeded if the client is too slow.
	Err error
}

// Reader returns a reader for the body of r.
func (w *Response) Reader(r *http.Request) *BodyReader {
	return &BodyReader{w: w, body: r.Body, isExpired: true}
}

// ResetDeadline restarts the timeout at the next Read. Call it after other work, so that the time
// spent does not count against the client.
func (b *BodyReader) ResetDeadline() { b.isExpired = true }

// ClearDeadline removes the timeout. Call it when no more of the body is needed.
func (b *BodyReader) ClearDeadline() { b.w.clearReadDeadline() }

// Read implements io.Reader.
func (b *BodyReader) Read(p []byte) (int, error) {
	if b.isExpired || b.arrived >= clientconn.ProgressBytes {
		b.w.extendReadDeadline()
		if b.isWaiting {
			b.w.conn.SetWaiting(time.Now())
		}
		b.isExpired = false
		b.arrived = 0
	}
	n, err := b.body.Read(p)
	b.arrived += n
	switch {
	case errors.Is(err, io.EOF):
		b.ClearDeadline() // net/http keeps reading, and would cancel the request at the deadline
	case err != nil:
		b.Err = err
	}
	return n, err
}
