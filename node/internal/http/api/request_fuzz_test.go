package api

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/replication"
)

// helpful returns a configuration whose components respond to every request.
func helpful() testConfig {
	config, coordinator := fakes()
	coordinator.inspect = func(key string) (replication.Inspection, error) {
		return replication.Inspection{Key: key}, nil
	}
	coordinator.list = func(replication.Span, replication.Level) (replication.Listing, replication.Receipt, error) {
		return replication.Listing{}, replication.Receipt{Acks: 1, N: 1}, nil
	}
	config.Cluster.(*fakeCluster).forget = func(string, bool) error { return membership.ErrMemberAlive }
	config.Operations = &fakeOperations{
		leave: func() error { return nil }, acceptLoss: func() error { return nil },
	}
	config.Changes = fakeChanges(func(replication.Scope, replication.Marker) (*replication.Watch, error) {
		return nil, replication.ErrNotReady
	})
	return config
}

// FuzzRequest sends arbitrary requests that net/http accepts. No handler may panic, and every
// rejection must be a problem response.
func FuzzRequest(f *testing.F) {
	for _, seed := range []string{
		"GET /foo?r=2 HTTP/1.1\r\nHost: x\r\nIf-None-Match: \"a\", W/\"b\"\r\n\r\n",
		"PUT /foo?w=all HTTP/1.1\r\nHost: x\r\nContent-Type: a/b; c=d\r\nContent-Length: 3\r\n\r\nbar",
		"PUT /foo HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nbar\r\n0\r\n\r\n",
		"DELETE /foo?w=one HTTP/1.1\r\nHost: x\r\n\r\n",
		"GET /-/keys?prefix=f&after=foo&limit=10 HTTP/1.1\r\nHost: x\r\n\r\n",
		"GET /-/watch?prefix=f HTTP/1.1\r\nHost: x\r\nLast-Event-ID: AAAA\r\n\r\n",
		"GET /-/members?format=text HTTP/1.1\r\nHost: x\r\n\r\n",
		"DELETE /-/members/node-b?force=1 HTTP/1.1\r\nHost: x\r\n\r\n",
		"PUT /-/log-level HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\ndebug",
		"GET /-/inspect/foo HTTP/1.1\r\nHost: x\r\nForwarded: for=y\r\n\r\n",
		"GET http://x/%2e%2e/-/digest HTTP/1.0\r\n\r\n",
		"OPTIONS * HTTP/1.1\r\nHost: x\r\n\r\n",
		"GET /-/backup HTTP/1.1\r\nHost: x\r\n\r\n",
		"POST /-/restore?dry-run=1 HTTP/1.1\r\nHost: x\r\nContent-Length: 6\r\n\r\nsnakes",
		"POST /-/batch HTTP/1.1\r\nHost: x\r\nContent-Length: 31\r\n\r\n[{\"put\":\"foo\",\"value\":\"some\"}]",
		"POST /-/drain HTTP/1.1\r\nHost: x\r\n\r\n",
	} {
		f.Add([]byte(seed))
	}
	handler := newSite(helpful())
	gone, cancel := context.WithCancel(f.Context()) // streams return immediately
	cancel()
	f.Fuzz(func(t *testing.T, raw []byte) {
		r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(raw)))
		if err != nil {
			return
		}
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r.WithContext(gone))
		if w.Code == http.StatusInternalServerError {
			t.Fatalf("%s: %s", w.Result().Status, w.Body)
		}
		if w.Code >= 400 && r.Method != http.MethodHead && !json.Valid(w.Body.Bytes()) {
			t.Errorf("refused with %d and no problem: %q", w.Code, w.Body)
		}
	})
}
