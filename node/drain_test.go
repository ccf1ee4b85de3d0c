package node

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
)

// A drained node keeps taking part in quorums, but directs clients to other nodes.
func TestDrainedNodeIsNotReadyAndServes(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	get := func(n *running, path string) *http.Response {
		t.Helper()
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.Address()+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = response.Body.Close() })
		return response
	}
	watch := get(a, "/-/watch")
	if response := get(a, "/-/healthy"); response.Close {
		t.Error("before: the connection ends, want it kept")
	}

	if err := a.Drain(); err != nil {
		t.Fatal(err)
	}
	if got := a.ask(t, "GET", "/-/ready", ""); !strings.HasPrefix(got, "503") || !strings.Contains(got, "[-] staying: this node is drained;") {
		t.Errorf("ready: got %s, want 503 and why", got)
	}
	if _, err := io.Copy(io.Discard, watch.Body); err != nil {
		t.Errorf("the watch ends with %v, want its end, so that it is begun elsewhere", err)
	}
	awaitStates(t, "2: draining alive", a, b)
	for _, step := range []struct {
		node                     *running
		method, path, body, want string
	}{
		{a, "PUT", "/foo?w=all", "bar", "201"},
		{b, "PUT", "/foo?w=all", "baz", "201"},
		{a, "GET", "/foo?r=all", "", "200 baz"},
		{b, "GET", "/foo?r=all", "", "200 baz"},
	} {
		var got string
		await(t, "an answer from all", func() bool { // on a busy machine a member may be missing for a moment
			got = step.node.ask(t, step.method, step.path, step.body)
			return !strings.HasPrefix(got, "503")
		})
		if got != step.want {
			t.Errorf("%s %s at %s: got %q, want %q", step.method, step.path, step.node.Name(), got, step.want)
		}
	}
	ctx = t.Context()
	if response := get(a, "/-/healthy"); !response.Close {
		t.Error("the connection is kept, want it closed so that the next one is opened elsewhere")
	}

	if err := a.Undrain(); err != nil {
		t.Fatal(err)
	}
	awaitStates(t, "2: alive alive", a, b)
	if got := a.ask(t, "GET", "/-/ready", ""); !strings.HasPrefix(got, "200") {
		t.Errorf("ready after undrain: got %s, want 200", got)
	}
}

// Undraining must not cancel the drain of a leaving node, and a drained node stays drained if its
// leave fails.
func TestDrainAndLeaveDoNotUndoEachOther(t *testing.T) {
	a := run(t, Config{Name: "a"})
	awaitStates(t, "1: alive", a)
	a.isLeaving.Store(true)
	if err := a.Undrain(); err != errkind.ErrLeaving {
		t.Errorf("undrain of a node that leaves: got %v, want %v", err, errkind.ErrLeaving)
	}
	if err := a.Drain(); err != nil {
		t.Fatal(err)
	}
	a.setLeaving(false)
	awaitStates(t, "1: draining", a)
	if err := a.Undrain(); err != nil {
		t.Fatal(err)
	}
	a.setLeaving(true)
	awaitStates(t, "1: draining", a)
	a.setLeaving(false)
	awaitStates(t, "1: alive", a)
}
