package lifecycle

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/test/support/embedded"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// A drained node keeps taking part in quorums, but directs clients to other nodes.
func TestDrainedNodeIsNotReadyAndServes(t *testing.T) {
	t.Parallel()
	a, b := embedded.RunTwo(t, node.Config{})
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	get := func(n *embedded.Node, path string) *http.Response {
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
	if got := a.Ask(t, "GET", "/-/ready", ""); !strings.HasPrefix(got, "503") || !strings.Contains(got, "[-] staying: this node is drained;") {
		t.Errorf("ready: got %s, want 503 and why", got)
	}
	if _, err := io.Copy(io.Discard, watch.Body); err != nil {
		t.Errorf("the watch ends with %v, want its end, so that it is begun elsewhere", err)
	}
	nodetest.AwaitStates(t, "2: draining alive", a, b)
	for _, step := range []struct {
		node                     *embedded.Node
		method, path, body, want string
	}{
		{a, "PUT", "/foo?w=all", "bar", "201"},
		{b, "PUT", "/foo?w=all", "baz", "201"},
		{a, "GET", "/foo?r=all", "", "200 baz"},
		{b, "GET", "/foo?r=all", "", "200 baz"},
	} {
		var got string
		nodetest.Await(t, "an answer from all", func() bool { // on a busy machine a member may be missing for a moment
			got = step.node.Ask(t, step.method, step.path, step.body)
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
	nodetest.AwaitStates(t, "2: alive alive", a, b)
	if got := a.Ask(t, "GET", "/-/ready", ""); !strings.HasPrefix(got, "200") {
		t.Errorf("ready after undrain: got %s, want 200", got)
	}
}

func TestMembersLearnOfAStopThatWaitsForNothing(t *testing.T) {
	t.Parallel()
	a := embedded.Run(t, node.Config{Name: "a"})
	b := embedded.Run(t, node.Config{Name: "b", Join: []string{a.Address()}, DrainTimeout: 1})
	nodetest.AwaitStates(t, "2: alive alive", a, b)
	b.Stop(t)()
	nodetest.AwaitStates(t, "2: alive stopped", a)
}

// One request delays the shutdown while other clients open new connections.
func TestClientsAreAnsweredWhileANodeStops(t *testing.T) {
	n := embedded.Run(t, node.Config{DrainTimeout: 4 * time.Second})
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	get := func(path string) (int, string, error) {
		resp, err := client.Get("http://" + n.Address() + path)
		if err != nil {
			return 0, "", err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		return resp.StatusCode, string(body), err
	}
	nodetest.Await(t, "ready", func() bool { // a node that has just started cannot serve reads
		status, _, _ := get("/-/ready")
		return status == 200
	})
	conn, err := net.Dial("tcp", n.Address())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "PUT /foo HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil { // from now on the node waits for the body
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		n.Stop(t)()
		close(ended)
	}()
	stopping, cut := 0, 0
	for {
		status, body, err := get("/bar")
		switch {
		case status == 404 && stopping == 0: // the shutdown has not started yet
		case status == 503 && strings.Contains(body, "urn:snakes:error:not-ready"):
			if stopping++; stopping == 20 {
				if status, _, err := get("/-/healthy"); status != 200 {
					t.Errorf("healthy: got %d, %v; want 200", status, err)
				}
				if _, err := io.WriteString(conn, "123456789"); err != nil {
					t.Errorf("the request under way: %v", err)
				}
			}
		case errors.Is(err, syscall.ECONNREFUSED):
			<-ended
			if stopping < 20 {
				t.Errorf("%d clients were told that the node stops, want 20", stopping)
			}
			return
		case err != nil && cut == 0: // the request in flight when the port closes
			cut++
		default:
			t.Fatalf("got %d %q, %v; want 503 not-ready until the port is closed", status, body, err)
		}
	}
}
