package check

import (
	"context"
	"flag"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "4") // the runs wait most of the time; the command line is read later, and wins
	os.Exit(m.Run())
}

// startNode runs a node on a free port until the end of the test, and returns its URL.
func startNode(t *testing.T) *url.URL {
	t.Helper()
	n, err := node.Open(node.Config{Data: t.TempDir(), Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	ctx, end := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	t.Cleanup(func() {
		end()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return &url.URL{Scheme: "http", Host: n.Address()}
}

// TestRunFindsWhatServersDoWrong has two servers that lead to one node. Each case says what they do
// themselves, or change.
func TestRunFindsWhatServersDoWrong(t *testing.T) {
	isKey := func(q *http.Request) bool { return !strings.HasPrefix(q.URL.Path, "/-/") }
	refuseWith := func(problem string) func(http.ResponseWriter, *http.Request) bool {
		return func(w http.ResponseWriter, q *http.Request) bool {
			refuses := isKey(q) && q.Method == http.MethodPut && rand.IntN(10) == 0
			if refuses {
				w.WriteHeader(http.StatusServiceUnavailable)
				_, _ = w.Write([]byte(problem))
			}
			return refuses
		}
	}
	for name, c := range map[string]struct {
		answers func(w http.ResponseWriter, q *http.Request) bool
		want    string // part of what is wrong; empty: nothing is
	}{
		"nothing": {func(http.ResponseWriter, *http.Request) bool { return false }, ""},
		"a value is there at times": {func(w http.ResponseWriter, q *http.Request) bool {
			lies := isKey(q) && q.Method == http.MethodGet && !strings.HasSuffix(q.URL.Path, "lock") && rand.IntN(10) == 0
			if lies {
				w.WriteHeader(http.StatusNotFound)
			}
			return lies
		}, "absent (404)"},
		"a lock is free for all": {func(_ http.ResponseWriter, q *http.Request) bool {
			if strings.HasSuffix(q.URL.Path, "lock") {
				q.Header.Del("If-Match")
				q.Header.Del("If-None-Match")
			}
			return false
		}, "lock"},
		"a deleted key is there again": {func(w http.ResponseWriter, q *http.Request) bool {
			lies := q.Method == http.MethodDelete && !isKey(q)
			if lies {
				_, _ = w.Write([]byte(`{"deleted":1,"marker":""}`))
			}
			return lies
		}, "was deleted in an earlier round"},
		"writes are refused":           {refuseWith(`{"written":false}`), "not served, although a majority was available"},
		"nothing, but have much to do": {refuseWith(`{"type":"urn:snakes:error:overloaded","written":false}`), ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pass := httputil.NewSingleHostReverseProxy(startNode(t))
			pass.ErrorLog = log.New(io.Discard, "", 0) // clients that leave
			cfg := Config{Prefix: "check", Round: 500 * time.Millisecond, Load: 100}
			for range 2 {
				s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
					w.Header().Set("Snakes-Node", "a")
					if !c.answers(w, q) {
						pass.ServeHTTP(w, q)
					}
				}))
				t.Cleanup(s.Close)
				cfg.Servers = append(cfg.Servers, s.URL)
			}
			lasts := 20 * time.Second
			if c.want == "" {
				lasts = time.Second
			}
			ctx, cancel := context.WithTimeout(t.Context(), lasts)
			defer cancel()
			result, err := Run(ctx, cfg)
			wrong := strings.Join(result.Wrong, "\n")
			if err != nil || !strings.Contains(wrong, c.want) || (wrong == "") != (c.want == "") || result.Cleaned != (wrong == "") || result.History == nil {
				t.Errorf("got %v, %+v, %.1000s; want %q", err, result.Counts, wrong, c.want)
			}
		})
	}
}
