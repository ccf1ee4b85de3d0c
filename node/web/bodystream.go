package web

import (
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/protocol7/snakes/node/internal/clientconn"
)

// defaultStallTimeout is how long a client may take nothing of a stream or a backup.
const defaultStallTimeout = 10 * time.Second

// BodyWriter writes an answer of any length, and gives the client so long to take each piece. It
// buffers nothing.
type BodyWriter struct {
	w       io.Writer
	control *http.ResponseController
	timeout time.Duration
	// Err is set when the client has left or is too slow. Nothing more is written then.
	Err error
}

// BeginLong sends the header of an answer that may take any time. Its body follows by Writer.
func (w *Response) BeginLong(contentType string) {
	h := w.Header()
	h.Set("Content-Type", contentType)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Accel-Buffering", "no") // nginx would hold back what a slow client does not take
	w.Quiet = true                   // a long duration is normal
	w.WriteHeader(http.StatusOK)
}

// Writer returns a writer of the answer's body. Call its ClearDeadline at the end.
func (w *Response) Writer() *BodyWriter {
	return &BodyWriter{w: w, control: http.NewResponseController(w), timeout: w.mux.StallTimeout}
}

// Write implements io.Writer.
func (b *BodyWriter) Write(data []byte) (written int, err error) {
	for b.Err == nil && written < len(data) {
		if b.Err = b.control.SetWriteDeadline(time.Now().Add(b.timeout)); b.Err != nil {
			break
		}
		var n int
		n, b.Err = b.w.Write(data[written:min(len(data), written+clientconn.WriteChunk)])
		written += n
	}
	return written, b.Err
}

// ClearDeadline restores the usual deadline, for the next request on the connection.
func (b *BodyWriter) ClearDeadline() {
	_ = b.control.SetWriteDeadline(time.Time{}) // it fails only without a connection
}

// BodyReader reads a body of any length. The client has ProgressTime for each ProgressBytes.
type BodyReader struct {
	w         *Response
	body      io.Reader
	isExpired bool // the deadline is from before a pause of the caller
	isWaiting bool // while it reads, the connection counts as one that keeps the node waiting
	arrived   int  // since the deadline was set
	// Err is why the client sends nothing more; os.ErrDeadlineExceeded if it is too slow.
	Err error
}

// Reader returns a reader of the body of r.
func (w *Response) Reader(r *http.Request) *BodyReader {
	return &BodyReader{w: w, body: r.Body, isExpired: true}
}

// ResetDeadline gives the client its time anew. Call it after doing anything else than Read.
func (b *BodyReader) ResetDeadline() { b.isExpired = true }

// ClearDeadline ends the time limit. Call it when no more of the body is needed.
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
		b.ClearDeadline() // net/http goes on reading, and the deadline would end the request
	case err != nil:
		b.Err = err
	}
	return n, err
}
