package web

import (
	"net/http"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/wire"
	"github.com/protocol7/snakes/node/internal/http/web/webtest"
	"github.com/protocol7/snakes/node/token"
)

// shelf is a fake store with routes to put and get values.
type shelf struct {
	limit int64 // the maximum value size in bytes; 0 means 1 MiB
	put   func(value string)
	get   func(key string) (string, error)
}

func (s *shelf) routes(route HandleFunc) {
	route(KeyPath, token.Read, s.onGet, http.MethodGet, http.MethodHead)
	route(KeyPath, token.Write, s.onPut, http.MethodPut)
	for _, path := range vitalPaths {
		route(path, token.Read, func(w *Response, _ *http.Request) error { return w.Send(http.StatusOK, PlainText, nil) }, http.MethodGet)
	}
	route("/-/busy", token.Read, func(w *Response, _ *http.Request) error {
		w.Quiet = true
		return w.Send(http.StatusServiceUnavailable, PlainText, nil)
	}, http.MethodGet)
	route(wire.PeerPath+"ask", token.Admin, func(w *Response, _ *http.Request) error {
		w.PreventEviction()
		return w.Send(http.StatusOK, PlainText, nil)
	}, http.MethodPost)
}

func (s *shelf) onGet(w *Response, r *http.Request) error {
	if _, err := ParseQuery(r); err != nil {
		return err
	}
	value, err := "some value", error(nil)
	if s.get != nil {
		value, err = s.get(strings.TrimPrefix(Path(r), "/"))
	}
	if err != nil {
		return err
	}
	return w.Send(http.StatusOK, PlainText, []byte(value))
}

func (s *shelf) onPut(w *Response, r *http.Request) error {
	if _, err := ParseQuery(r); err != nil {
		return err
	}
	limit := s.limit
	if limit == 0 {
		limit = 1 << 20
	}
	value, err := w.Body(r, limit, backpressure.NewLimiter(1<<30))
	if err != nil {
		return err
	}
	if s.put != nil {
		s.put(string(value))
	}
	w.WriteHeader(http.StatusCreated)
	return nil
}

func (s *shelf) site(config Config) *Mux {
	config.Name = func() string { return "node-a" }
	return NewMux(config, s.routes)
}

func start(t *testing.T, s *shelf, config Config) *webtest.Node {
	t.Helper()
	return webtest.Start(t, NewServer(s.site(config), config.Log).Server, nil)
}
