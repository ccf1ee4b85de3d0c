//go:build system

package faults

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// httpClients runs transactions and a job queue over HTTP. Each transaction pushes a job and increments two
// counters. Workers take the jobs with BLMOVE, and acknowledge them with LREM.
type httpClients struct {
	t     *testing.T
	nodes []*cluster.Node

	mu       sync.Mutex // guards the fields below
	lastJob  int
	isPushed map[string]bool // the jobs whose transaction has a known outcome
	hasRun   map[string]bool
}

// startHTTPClients starts a producer and a worker on each node of this release. stop may be called repeatedly.
func (s *testbed) startHTTPClients(t *testing.T) (h *httpClients, stop func()) {
	h = &httpClients{t: t, isPushed: make(map[string]bool), hasRun: make(map[string]bool)}
	var stops []func()
	for _, n := range s.Nodes() {
		if n.Binary == s.Node(0).Binary {
			active := fmt.Sprint("http:active", len(h.nodes))
			h.nodes = append(h.nodes, n)
			stops = append(stops,
				cluster.Repeat(200*time.Millisecond, func() { h.produce(n) }),
				cluster.Repeat(100*time.Millisecond, func() { h.work(n, active) }))
		}
	}
	return h, sync.OnceFunc(func() {
		for _, stop := range stops {
			stop()
		}
	})
}

// postCommand returns the result of a command, or the zero value if the command has failed.
func postCommand[T any](n *cluster.Node, args ...string) T {
	var reply struct{ Result T }
	body, _ := json.Marshal(args)
	_ = json.Unmarshal([]byte(n.Do(http.MethodPost, "/-/redis/9", string(body)).Body), &reply)
	return reply.Result
}

func (h *httpClients) produce(n *cluster.Node) {
	if counters := postCommand[[]string](n, "MGET", "http:a", "http:b"); counters != nil && counters[0] != counters[1] {
		h.t.Errorf("%s has shown part of a transaction: %v", n, counters)
	}
	h.mu.Lock()
	h.lastJob++
	job := fmt.Sprint(h.lastJob)
	h.mu.Unlock()
	r := n.Do(http.MethodPost, "/-/redis/9/multi-exec", `[["INCR","http:a"],["LPUSH","http:jobs",`+job+`],["INCR","http:b"]]`)
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case r.Err != nil:
	case r.Status == http.StatusOK:
		h.isPushed[job] = true
	case strings.Contains(r.Body, `"written":false`):
		h.isPushed[job] = false
	case !strings.Contains(r.Body, `"written":"unknown"`) || r.Header.Get("Retry-After") != "":
		h.t.Errorf("got %s, want an unknown outcome without Retry-After", r)
	}
}

func (h *httpClients) work(n *cluster.Node, active string) {
	job := postCommand[string](n, "LINDEX", active, "-1")
	if job == "" {
		job = postCommand[string](n, "BLMOVE", "http:jobs", active, "RIGHT", "LEFT", "0.5")
	}
	if job != "" {
		h.mu.Lock()
		h.hasRun[job] = true
		h.mu.Unlock()
		postCommand[int](n, "LREM", active, "-1", job)
	}
}

// check verifies the stopped workload. It returns an error if it cannot read the final state yet.
func (h *httpClients) check() error {
	body := `[["MGET","http:a","http:b"],["LRANGE","http:jobs",0,-1]`
	for i := range h.nodes {
		body += fmt.Sprintf(`,["LRANGE","http:active%d",0,-1]`, i)
	}
	var final []struct{ Result []string }
	if r := h.nodes[0].Do(http.MethodPost, "/-/redis/9/multi-exec", body+"]"); json.Unmarshal([]byte(r.Body), &final) != nil {
		return fmt.Errorf("got %s", r)
	}
	ran := len(h.hasRun)
	exists := h.hasRun
	for _, list := range final[1:] {
		for _, job := range list.Result {
			exists[job] = true
		}
	}
	for job, isPushed := range h.isPushed {
		if exists[job] != isPushed {
			h.t.Errorf("HTTP job %s: exists is %v, but acknowledged is %v", job, exists[job], isPushed)
		}
	}
	if counters, want := final[0].Result, fmt.Sprint(len(exists)); ran == 0 || counters[0] != want || counters[1] != want {
		h.t.Errorf("got the counters %v for %s HTTP jobs, of which %d have run", counters, want, ran)
	}
	h.t.Logf("HTTP: %d transactions, %d with a known outcome, %d committed, %d jobs run", h.lastJob, len(h.isPushed), len(exists), ran)
	return nil
}
