package web

import (
	"cmp"
	"io"
	"net/http"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

// SubResponse is the in-memory response to a subrequest, such as one operation of a batch. It
// implements http.ResponseWriter.
type SubResponse struct {
	Status int
	// Body is shared with the handler that wrote it, and must not be modified.
	Body []byte
	// Err is the error that the response reports.
	Err    error
	header http.Header
	memory reservation
}

// ServeSubRequest serves r with h as a part of w's request. r is counted and logged like a separate
// request. The parent request must have reserved the memory for body. The response holds its own
// memory until Close. ServeSubRequest is safe for concurrent use.
func (w *Response) ServeSubRequest(r *http.Request, body []byte, h Handler) (s *SubResponse) {
	s = &SubResponse{header: make(http.Header)}
	r.Header.Set("X-Request-Id", w.ID)
	r.Body = readBody{http.NoBody, body}
	r.ContentLength = int64(len(body))
	defer func() {
		if recover() != nil { // the handler may have written a partial response
			s = &SubResponse{header: make(http.Header), Err: errkind.ErrInternal}
			w.mux.Respond(s, r, func(*Response, *http.Request) error { return s.Err })
		}
	}()
	w.mux.Respond(s, r, func(answer *Response, r *http.Request) error {
		answer.Grant = w.Grant
		answer.Application = w.Application
		s.Err = startStep(r)
		if s.Err == nil {
			s.Err = h(answer, r)
		}
		s.memory = answer.memory
		answer.memory = reservation{}
		return s.Err
	})
	return s
}

// Close releases the memory that the response has reserved.
func (s *SubResponse) Close() { s.memory.release() }

// Header implements http.ResponseWriter.
func (s *SubResponse) Header() http.Header { return s.header }

// WriteHeader implements http.ResponseWriter.
func (s *SubResponse) WriteHeader(status int) {
	s.Status = cmp.Or(s.Status, status)
}

// Write implements http.ResponseWriter, except that the first call retains b instead of copying it.
// That is safe because handlers write immutable values.
func (s *SubResponse) Write(b []byte) (int, error) {
	if s.Body == nil {
		s.Body = b[:len(b):len(b)]
	} else {
		s.Body = append(s.Body, b...)
	}
	return len(b), nil
}

// readBody is a request body that is already in memory; see [Response.Body].
type readBody struct {
	io.ReadCloser
	data []byte
}
