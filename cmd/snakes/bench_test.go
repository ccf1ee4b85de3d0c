package main

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// benchNode is a fake node that records its keys.
type benchNode struct {
	mu   sync.Mutex
	keys map[string]bool
	gets chan struct{} // gets a signal at each GET of a key
}

func newBenchNode(t *testing.T) (*benchNode, string) {
	n := &benchNode{keys: make(map[string]bool), gets: make(chan struct{}, 1)}
	server := httptest.NewServer(n)
	t.Cleanup(server.Close)
	return n, server.URL
}

func (n *benchNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Snakes-Node", "fake")
	if r.URL.Path == "/-/members" {
		_, _ = io.WriteString(w, `{"cluster":"fake","known":1,"alive":1}`)
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	switch r.Method {
	case http.MethodPut:
		n.keys[r.URL.Path] = true
		w.WriteHeader(http.StatusCreated)
	case http.MethodDelete:
		delete(n.keys, r.URL.Path)
		w.WriteHeader(http.StatusNoContent)
	default:
		select {
		case n.gets <- struct{}{}:
		default:
		}
		if !n.keys[r.URL.Path] {
			http.NotFound(w, r)
		}
	}
}

func (n *benchNode) left() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return len(n.keys)
}

// forget removes all keys.
func (n *benchNode) forget() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.keys)
}

func runBench(ctx context.Context, server string, args ...string) (code int, stderr string) {
	var words bytes.Buffer
	p := program{
		args: append([]string{"bench", "--server", server, "--connections", "2"}, args...), getenv: func(string) string { return "" },
		stdin: strings.NewReader(""), stdout: io.Discard, stderr: &words,
	}
	return p.run(ctx), words.String()
}

func TestBenchDeletesItsKeysAfterAnInterrupt(t *testing.T) {
	n, server := newBenchNode(t)
	ctx, interrupt := context.WithCancel(t.Context())
	done := make(chan struct{})
	var code int
	var stderr string
	go func() {
		defer close(done)
		code, stderr = runBench(ctx, server, "--yes", "--workload", "get", "--duration", "1h", "--keys", "50")
	}()
	<-n.gets // of the one before all keys are stored
	<-n.gets
	interrupt()
	<-done
	if code != 130 || !strings.Contains(stderr, "deleting the test keys; press Ctrl-C again to keep them") {
		t.Errorf("got exit code %d, %q; want 130 and what it does", code, stderr)
	}
	if left := n.left(); left != 0 {
		t.Errorf("%d keys are left, want none", left)
	}
}

func TestBenchWithFailuresExitsWithOneAndAnExample(t *testing.T) {
	n, server := newBenchNode(t)
	done := make(chan struct{})
	go func() {
		defer close(done)
		<-n.gets
		<-n.gets
		n.forget()
	}()
	code, stderr := runBench(t.Context(), server, "--yes", "--workload", "get", "--duration", "1s", "--keys", "50")
	<-done
	if code != 1 || !strings.Contains(stderr, "requests failed (") || !strings.Contains(stderr, "x 404), for example with 404: 404 page not found") {
		t.Errorf("got exit code %d, %q; want 1 and what failed", code, stderr)
	}
}
