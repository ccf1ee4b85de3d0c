package api

import (
	"bytes"
	"context"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// newMemory returns a coordinator of a cluster of one that keeps values in memory.
func newMemory() *fakeCoordinator {
	var values sync.Map
	done := replication.Receipt{Version: someVersion(1), Acks: 3, N: 3}
	return &fakeCoordinator{
		put: func(key string, value []byte, contentType string, _ replication.Level) (replication.Receipt, error) {
			values.Store(key, replication.Record{Key: key, Version: done.Version, ContentType: contentType, Value: value})
			return done, nil
		},
		get: func(key string, _ replication.Level) (replication.Record, replication.Receipt, error) {
			record, known := values.Load(key)
			if !known {
				return replication.Record{}, done, replication.ErrNotFound
			}
			return record.(replication.Record), done, nil
		},
	}
}

// sink is an http.ResponseWriter that keeps nothing.
type sink struct{ header http.Header }

func (s *sink) Header() http.Header         { return s.header }
func (s *sink) Write(b []byte) (int, error) { return len(b), nil }
func (s *sink) WriteHeader(int)             {}

// SetReadDeadline costs next to nothing here, as on a connection.
func (s *sink) SetReadDeadline(time.Time) error { return nil }

// repeatRequest returns a function that sends the same request to an API on each call. The key foo
// exists.
func repeatRequest(t testing.TB, method, target string, body []byte) (answer func()) {
	t.Helper()
	config, _ := fakes()
	config.Coordinator = newMemory()
	if _, err := config.Coordinator.Write(context.Background(), replication.Write{Key: "foo", Value: make([]byte, 256), ContentType: "a/b"}); err != nil {
		t.Fatal(err)
	}
	site, reader := newSite(config), bytes.NewReader(body)
	r, err := http.NewRequest(method, target, reader)
	if err != nil {
		t.Fatal(err)
	}
	r.RequestURI = target
	if body != nil {
		r.Header.Set("Content-Type", formType)
		r.Header.Set("Content-Length", strconv.Itoa(len(body)))
	}
	w := &sink{header: make(http.Header)}
	return func() {
		reader.Reset(body)
		clear(w.header)
		site.ServeHTTP(w, r)
	}
}

func BenchmarkRequest(b *testing.B) {
	for _, request := range []string{"PUT /foo", "GET /foo", "GET /nope", "GET /nope?r=1"} {
		b.Run(request, func(b *testing.B) {
			method, target, _ := strings.Cut(request, " ")
			var body []byte
			if method == http.MethodPut {
				body = make([]byte, 256)
			}
			answer := repeatRequest(b, method, target, body)
			b.ReportAllocs()
			for b.Loop() {
				answer()
			}
		})
	}
}
