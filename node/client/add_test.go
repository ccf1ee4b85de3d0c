package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
)

func TestAddReturnsTheSum(t *testing.T) {
	var got string
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		got = r.Method + " " + r.URL.String()
		fmt.Fprint(w, "-7")
	}))
	sum, _, err := c.Add(t.Context(), "visits", -8, time.Minute, client.Quorum)
	if want := "POST /visits?add=-8&ttl=1m0s&w=quorum"; sum != -7 || err != nil || got != want {
		t.Errorf("got %d, %v by %s, want -7 by %s", sum, err, got, want)
	}
}

// If a server may have applied an addition, it is retried neither on that server nor on the next.
func TestAddIsNotRepeated(t *testing.T) {
	for name, answer := range map[string]http.HandlerFunc{
		"no answer": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"unknown outcome": func(w http.ResponseWriter, _ *http.Request) {
			problem(w, 503, `{"type":"urn:snakes:error:quorum","written":"unknown"}`)
		},
		"a gateway": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) },
	} {
		var asked atomic.Int64
		add := func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPost {
				asked.Add(1)
				answer(w, r)
			}
		}
		c := newClient(t, serve(t, add), serve(t, add))
		_, _, _ = c.Get(t.Context(), "visits", client.Default) // leaves an idle connection, on which net/http would retry
		_, _, err := c.Add(t.Context(), "visits", 1, 0, client.Default)
		if err == nil || asked.Load() != 1 {
			t.Errorf("%s: asked %d times, and got %v, want once and an error", name, asked.Load(), err)
		}
	}
}

// A session reads its own addition, although the response has no ETag.
func TestSessionReadsItsOwnAdd(t *testing.T) {
	var seen string
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		seen = r.URL.Query().Get("seen")
		w.Header().Set("Snakes-Seen", `"1.0.1.1"`)
		fmt.Fprint(w, "5")
	})).Session()
	if _, receipt, err := c.Add(t.Context(), "visits", 1, 0, client.Default); err != nil || receipt.ETag != "" {
		t.Errorf("got ETag %q, %v", receipt.ETag, err)
	}
	if _, _, err := c.Get(t.Context(), "visits", client.One); err != nil && !errors.Is(err, client.ErrNotSnakes) || seen != `"1.0.1.1"` {
		t.Errorf("read what has seen %q, %v", seen, err)
	}
}
