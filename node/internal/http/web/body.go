package web

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

const (
	// drainBytes limits how much of a rejected body is discarded, and drainTime how long the client
	// may take for each clientconn.ProgressBytes of it. That lets thousands of clients finish
	// sending and read the response, but does not let them keep the node busy.
	drainBytes = 64 << 20
	drainTime  = 2 * time.Second
	// maxWaitForBody is how long a request with "Expect: 100-continue" waits for memory. After one
	// second, curl and Go send the body without permission (CURLOPT_EXPECT_100_TIMEOUT_MS,
	// http.DefaultTransport).
	maxWaitForBody = backpressure.MaxWait * 3 / 4
)

// Body reads the whole body of r, up to limit bytes. The caller owns the result. A body larger than
// [backpressure.SmallBody] holds memory from l until the request has finished.
//
// The error wraps one of these errors from package errkind:
//   - ErrLengthRequired if r has neither a Content-Length nor chunked encoding.
//   - ErrTooLarge if the body exceeds limit. If Content-Length reveals that, nothing is read.
//   - ErrBadHeader if the body is truncated.
//   - ErrTimeout if the client is slower than [clientconn.ProgressTime] allows.
//   - ErrOverloaded if l has no memory.
func (w *Response) Body(r *http.Request, limit int64, l *backpressure.Limiter) ([]byte, error) {
	tooLarge := func() error {
		return errkind.Errorf(errkind.ErrTooLarge, "The body exceeds this node's limit of %d bytes.", limit)
	}
	if read, ok := r.Body.(readBody); ok {
		if int64(len(read.data)) > limit {
			return nil, tooLarge()
		}
		return read.data, nil
	}
	if r.ContentLength == 0 && r.Header.Get("Content-Length") == "" {
		return nil, errkind.Errorf(errkind.ErrLengthRequired,
			"Send a Content-Length header or use chunked encoding. For an empty value, send Content-Length: 0.")
	}
	w.conn.SetWaiting(time.Now())
	defer w.conn.SetWorking()
	reserve := func(n int64) error { return w.ReserveMemory(r.Context(), l, n) }
	isLarge := r.ContentLength > backpressure.SmallBody
	if isLarge && r.ContentLength <= limit && strings.EqualFold(r.Header.Get("Expect"), "100-continue") {
		// The first Read makes net/http send "100 Continue", so reserve the memory first.
		w.MaxWait = maxWaitForBody
		if err := reserve(r.ContentLength); err != nil {
			return nil, err
		}
		reserve = nil
	}
	if r.ContentLength < 0 {
		upload := &backpressure.Upload{Share: l.For(w.Application)}
		defer upload.Finish()
		reserve = func(n int64) error {
			err := upload.Grow(r.Context(), n-upload.Held)
			w.hold(upload.Share, upload.Held)
			return err
		}
	}
	source := &BodyReader{w: w, body: r.Body, isWaiting: true}
	body, err := backpressure.ReadBounded(source, r.ContentLength, limit, reserve)
	switch {
	case err == nil && !w.conn.SetWorking(): // evicted while the last bytes arrived
		return nil, clientconn.ErrAbandoned
	case err == nil:
		// net/http keeps reading to detect a disconnect. The deadline would cancel the request.
		w.clearReadDeadline()
		return body, w.startDeadline(r)
	case errors.Is(err, errkind.ErrOverloaded):
		return nil, err
	case errors.Is(err, errkind.ErrTooLarge):
		return nil, tooLarge()
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, errkind.Errorf(errkind.ErrTimeout,
			"The upload timed out: neither %d more bytes nor the end of the body arrived within %v. "+
				"Nothing was written.", clientconn.ProgressBytes, clientconn.ProgressTime)
	default:
		return nil, errkind.Errorf(errkind.ErrBadHeader,
			"The body is shorter than its Content-Length, or its chunked encoding is invalid. Nothing was written.")
	}
}

// reservation is memory acquired from a limiter. The zero value holds none.
type reservation struct {
	bytes int64
	from  backpressure.Share
}

// release returns the memory. Further calls do nothing.
func (m *reservation) release() {
	if m.bytes > 0 {
		m.from.Release(m.bytes)
		m.bytes = 0
	}
}

// ReserveMemory holds n bytes from l until the request has finished. It does nothing if n is at
// most [backpressure.SmallBody]. It also does nothing if the request already has a reservation,
// because the memory of the request body is free by the time the response needs it.
func (w *Response) ReserveMemory(ctx context.Context, l *backpressure.Limiter, n int64) error {
	if n <= backpressure.SmallBody || w.memory.bytes > 0 {
		return nil
	}
	if err := w.acquire(ctx, l, n); err != nil {
		return err
	}
	w.hold(l.For(w.Application), n)
	return nil
}

// hold records that the request has acquired n bytes in total.
func (w *Response) hold(from backpressure.Share, n int64) {
	w.memory = reservation{n, from}
	w.MaxWait = max(w.MaxWait, 2*backpressure.MaxWait) // a later rejection would waste the upload
}

// ReleaseMemory releases the memory of Body or ReserveMemory before the request has finished.
func (w *Response) ReleaseMemory() { w.memory.release() }

// drainBody discards the rest of a body within drainBytes and drainTime, and reports whether it
// reached the end.
func (w *Response) drainBody(body io.Reader) bool {
	control := http.NewResponseController(w.ResponseWriter)
	for left := int64(drainBytes); left > 0; left -= clientconn.ProgressBytes {
		if control.SetReadDeadline(time.Now().Add(drainTime)) != nil {
			return false
		}
		if _, err := io.CopyN(io.Discard, body, clientconn.ProgressBytes); err != nil {
			// A client that sent "Expect: 100-continue" may disconnect without sending the body.
			// Any other error means that the client is too slow.
			return err == io.EOF || err == io.ErrUnexpectedEOF
		}
	}
	return false
}

// extendReadDeadline restarts the timeout for the body. That fails only without a connection, as in
// tests of handlers.
func (w *Response) extendReadDeadline() {
	_ = http.NewResponseController(w.ResponseWriter).SetReadDeadline(time.Now().Add(clientconn.ProgressTime))
}

func (w *Response) clearReadDeadline() {
	_ = http.NewResponseController(w.ResponseWriter).SetReadDeadline(time.Time{}) // as above
}

// acquire is like l.Acquire, but respects w.MaxWait.
func (w *Response) acquire(ctx context.Context, l *backpressure.Limiter, n int64) error {
	return l.For(w.Application).AcquireWithin(ctx, n, cmp.Or(w.MaxWait, backpressure.MaxWait))
}

// WithReadLimit calls do once l has admitted a read whose value has the given size. Unlike an admission, the capacity
// stays held during a wait, because it bounds the values that are read before memory is reserved for them.
func (w *Response) WithReadLimit(ctx context.Context, l *backpressure.Limiter, value int64, do func() error) error {
	if err := w.acquire(ctx, l, value); err != nil {
		return err
	}
	defer l.For(w.Application).Release(value)
	return do()
}

// Admit waits until l has admitted a write whose value has the given size. The caller must run the write with the
// admission as its context, and end the admission.
func (w *Response) Admit(ctx context.Context, l *backpressure.Limiter, value int64) (*backpressure.Admission, error) {
	if err := w.acquire(ctx, l, value); err != nil {
		return nil, err
	}
	return &backpressure.Admission{Context: ctx, Share: l.For(w.Application), Cost: value}, nil
}
