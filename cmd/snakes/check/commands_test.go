//go:build e2e

package check

import (
	"context"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
)

// searchTimeout limits a run that must find a violation, and that ends as soon as it has. A fault shows only
// when operations overlap in a particular way, which takes long on a machine that completes few of them.
const searchTimeout = 5 * time.Minute

// TestRunFindsWhatIsWrongWithCommands has two servers that lead to one node. Each case says what
// they make of a command.
func TestRunFindsWhatIsWrongWithCommands(t *testing.T) {
	type do = func(words ...string) string
	seldom := func() bool { return rand.IntN(10) == 0 }
	for name, c := range map[string]struct {
		change func(words []string, do do) string
		want   string // part of what is wrong; empty: nothing is
	}{
		"nothing": {func(words []string, do do) string { return do(words...) }, ""},
		"a session is there at times": {func(words []string, do do) string {
			if strings.HasPrefix(words[0], "GET") && seldom() {
				return "$-1\r\n"
			}
			return do(words...)
		}, "(Redis commands) is not linearizable"},
		"a session is not stored": {func(words []string, do do) string {
			if words[0] == "SET" && words[3] == "EX" && seldom() {
				return "+OK\r\n"
			}
			return do(words...)
		}, "(Redis commands) is not linearizable"},
		"a lock is free for all": {func(words []string, do do) string {
			if words[0] == "SET" && words[3] == "NX" {
				words = append(words[:3], words[4:]...)
			}
			return do(words...)
		}, "mutex"},
		"a lock is not renewed": {func(words []string, do do) string {
			if words[0] == "EVAL" && words[1] == renewScript {
				return ":1\r\n"
			}
			return do(words...)
		}, "mutex"},
		"a count is missing": {func(words []string, do do) string {
			if words[0] == "INCR" && seldom() {
				return do("GET", words[1])
			}
			return do(words...)
		}, "returned the same number"},
		"a count is done twice": {func(words []string, do do) string {
			if words[0] == "INCR" && seldom() {
				do(words...)
			}
			return do(words...)
		}, "applied twice"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			node := startNode(t).Host
			cfg := Config{Prefix: "check", Round: 3 * time.Second, Load: 100, Redis: true}
			// The rename and renewal scenarios would notice some of the faults first, and end the run.
			change := func(words []string, do do) string {
				if strings.Contains(strings.Join(words, " "), " checkx") {
					return do(words...)
				}
				return c.change(words, do)
			}
			for range 2 {
				cfg.Servers = append(cfg.Servers, between(t, node, change))
			}
			lasts := searchTimeout
			if c.want == "" {
				lasts = 6 * time.Second
			}
			ctx, cancel := context.WithTimeout(t.Context(), lasts)
			defer cancel()
			result, err := Run(ctx, cfg)
			wrong := messages(result.Violations)
			if err != nil || !strings.Contains(wrong, c.want) || (wrong == "") != (c.want == "") {
				t.Errorf("got %v, %+v, %.1000s; want %q", err, result.Counts, wrong, c.want)
			}
		})
	}
}

// TestRunFindsWhatServersDoWrong has two servers that lead to one node. Each case says what they do
// themselves, or change.
func TestRunFindsWhatServersDoWrong(t *testing.T) {
	isKey := func(q *http.Request) bool { return !strings.HasPrefix(q.URL.Path, "/-/") }
	isLockRoute := func(q *http.Request) bool { return strings.HasPrefix(q.URL.Path, "/-/locks/") }
	refuseWith := func(status int, problem string) func(http.ResponseWriter, *http.Request) bool {
		return func(w http.ResponseWriter, q *http.Request) bool {
			refuses := isKey(q) && q.Method == http.MethodPut && rand.IntN(10) == 0
			if refuses {
				w.WriteHeader(status)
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
		"each server has its own lock": {func(_ http.ResponseWriter, q *http.Request) bool {
			if isLockRoute(q) {
				_, port, _ := net.SplitHostPort(q.Host)
				q.URL.Path += port
			}
			return false
		}, "lock checklock"},
		"a lock is free for all": {func(w http.ResponseWriter, q *http.Request) bool {
			if isLockRoute(q) { // clients then use conditional writes
				http.NotFound(w, q)
				return true
			}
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
		"writes are refused":           {refuseWith(503, `{"written":false}`), "not served, although a majority was available"},
		"nothing, but have much to do": {refuseWith(503, `{"type":"urn:snakes:error:overloaded","written":false}`), ""},
		"disks are full between polls": {refuseWith(507, `{"type":"urn:snakes:error:disk-full","written":false}`), ""},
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
			lasts := searchTimeout
			if c.want == "" {
				lasts = time.Second
			}
			ctx, cancel := context.WithTimeout(t.Context(), lasts)
			defer cancel()
			result, err := Run(ctx, cfg)
			wrong := messages(result.Violations)
			if err != nil || !strings.Contains(wrong, c.want) || (wrong == "") != (c.want == "") || result.Cleaned != (wrong == "") || result.History == nil {
				t.Errorf("got %v, %+v, %.1000s; want %q", err, result.Counts, wrong, c.want)
			}
		})
	}
}

// messages returns the messages of violations, one per line.
func messages(violations []history.Violation) string {
	var lines []string
	for _, v := range violations {
		lines = append(lines, v.Message)
	}
	return strings.Join(lines, "\n")
}
