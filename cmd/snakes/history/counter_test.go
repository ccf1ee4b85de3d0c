package history

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestTheCounterShowsAnIncrementThatWasAppliedTwice(t *testing.T) {
	const increments = 20
	for _, repeats := range []bool{false, true} {
		var count atomic.Uint64
		enough := make(chan struct{})
		reportEnough := sync.OnceFunc(func() { close(enough) })
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Get("add") != "1" {
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			result := count.Add(1)
			if repeats && result == increments/2 {
				result = count.Add(1)
			}
			fmt.Fprint(w, result)
			if result >= increments {
				reportEnough()
			}
		}))
		node := Endpoint{URL: server.URL, HTTP: server.Client()}
		clients := &Clients{
			History: New(), Nodes: []Endpoint{node, node}, Plain: "d", Mixed: "q", HasCounter: true,
			Rest: func(*rand.Rand, Operation) time.Duration { return time.Millisecond },
		}
		clients.Start()
		select {
		case <-enough:
		case <-time.After(time.Minute):
			t.Errorf("got %d increments, want %d", count.Load(), increments)
		}
		clients.Stop()
		server.Close()
		wrong := Check(clients.History.Operations)
		if got := slices.ContainsFunc(wrong, func(v Violation) bool { return v.Anomaly == AppliedTwice }); got != repeats {
			t.Errorf("with a server that repeats an increment %t: got %v", repeats, wrong)
		}
	}
}
