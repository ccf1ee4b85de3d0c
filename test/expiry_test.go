//go:build e2e

package test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client/history"
	"github.com/protocol7/snakes/test/cluster"
	"github.com/protocol7/snakes/test/contents"
)

// TestAKeyIsInvisibleAfterItsTTL writes a key through one node and uses it through another right
// after its TTL has passed, over both protocols.
func TestAKeyIsInvisibleAfterItsTTL(t *testing.T) {
	t.Parallel()
	const ttl = 50 * time.Millisecond
	var nodes []history.Endpoint
	for _, n := range cluster.Start(t, 3).Nodes() {
		nodes = append(nodes, contents.EndpointOf(n))
		defer nodes[len(nodes)-1].Redis.Close()
	}
	redis := func(command string, args ...string) func(history.Endpoint, string) string {
		return func(e history.Endpoint, key string) string {
			reply, err := e.Do(append([]string{command, key}, args...)...)
			if err != nil {
				return err.Error()
			}
			return string(reply)
		}
	}
	web := func(method, query string, header http.Header) func(history.Endpoint, string) string {
		return func(e history.Endpoint, key string) string {
			return fmt.Sprint(e.Request(method, "/"+key+query, "", header).Status)
		}
	}
	for i, c := range []struct {
		name string
		use  func(e history.Endpoint, key string) string
		want string
	}{
		{"GET", redis("GET"), ""},
		{"PTTL", redis("PTTL"), "-2"},
		{"EXISTS", redis("EXISTS"), "0"},
		{"EXPIRE", redis("EXPIRE", "100"), "0"},
		{"INCR", redis("INCR"), "1"},
		{"SET NX", redis("SET", "new", "NX"), "OK"},
		{"KEYS", redis("KEYS"), ""},
		{"HTTP GET", web(http.MethodGet, "", nil), "404"},
		{"HTTP GET with r=1", web(http.MethodGet, "?r=1", nil), "404"},
		{"HTTP renewal", web(http.MethodPut, "?value=keep&ttl=1h", nil), "404"},
		{"HTTP If-None-Match", web(http.MethodPut, "", http.Header{"If-None-Match": {"*"}}), "201"},
	} {
		key := fmt.Sprint("key", i)
		if got := redis("SET", "41", "PX", fmt.Sprint(ttl.Milliseconds()))(nodes[i%3], key); got != "OK" {
			t.Fatalf("SET: %s", got)
		}
		time.Sleep(ttl)
		if got := c.use(nodes[(i+1)%3], key); got != c.want {
			t.Errorf("%s after the TTL: got %q, want %q", c.name, got, c.want)
		}
	}

	// A busy machine delays single requests, but without a measured margin all take half a second.
	cluster.Await(t, time.Minute, "a read right after the expiry time is fast", func() error {
		redis("SET", "v", "PX", "1")(nodes[0], "short")
		time.Sleep(time.Millisecond)
		began := time.Now()
		if got := redis("GET")(nodes[1], "short"); got != "" || time.Since(began) > 100*time.Millisecond {
			return fmt.Errorf("got %q after %v", got, time.Since(began))
		}
		return nil
	})
}
