package web

import (
	"cmp"
	"io"
	"net/http"

	"github.com/protocol7/snakes/node/internal/errkind"
)

// SubResponse is the answer to a request that is a part of another one, such as an operation of a
// batch. It implements http.ResponseWriter in memory.
type SubResponse struct {
	Status int
	// Body is shared with the handler that wrote it, and must not be changed.
	Body []byte
	// Err is the error that the answer describes.
	Err    error
	header http.Header
	memory reservation
}

// ServeSubRequest has h answer r, a part of the request that w answers, as if r had come by itself:
// r is counted and logged, too. The body of r is memory that the whole request has reserved; the
// answer reserves its own until Close. Safe for concurrent use.
func (w *Response) ServeSubRequest(r *http.Request, body []byte, h Handler) (s *SubResponse) {
	s = &SubResponse{header: make(http.Header)}
	r.Header.Set("X-Request-Id", w.ID)
	r.Body = readBody{http.NoBody, body}
	r.ContentLength = int64(len(body))
	defer func() {
		if recover() != nil { // the handler has panicked, maybe in the middle of its answer
			s = &SubResponse{header: make(http.Header), Err: errkind.ErrInternal}
			w.mux.Respond(s, r, func(*Response, *http.Request) error { return s.Err })
		}
	}()
	w.mux.Respond(s, r, func(answer *Response, r *http.Request) error {
		answer.Grant = w.Grant
		s.Err = h(answer, r)
		s.memory, answer.memory = answer.memory, reservation{}
		return s.Err
	})
	return s
}

// Close releases the memory that the answer has reserved.
func (s *SubResponse) Close() { s.memory.release() }

// Header implements http.ResponseWriter.
func (s *SubResponse) Header() http.Header { return s.header }

// WriteHeader implements http.ResponseWriter.
func (s *SubResponse) WriteHeader(status int) {
	s.Status = cmp.Or(s.Status, status)
}

// Write implements http.ResponseWriter, but that it keeps b if nothing else is written. Handlers
// write values, which never change.
func (s *SubResponse) Write(b []byte) (int, error) {
	if s.Body == nil {
		s.Body = b[:len(b):len(b)]
	} else {
		s.Body = append(s.Body, b...)
	}
	return len(b), nil
}

// readBody is a body that has been read already, see Response.Body.
type readBody struct {
	io.ReadCloser
	data []byte
}
