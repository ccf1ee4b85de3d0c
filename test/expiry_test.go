//go:build e2e

package test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/contents"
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
	type use struct {
		name string
		run  func(e history.Endpoint, key string) string
		want string
	}
	check := func(prefix string, uses []use, ttl time.Duration, write func(e history.Endpoint, key string)) {
		for i, u := range uses {
			key := fmt.Sprint(prefix, i)
			write(nodes[i%3], key)
			time.Sleep(ttl)
			if got := u.run(nodes[(i+1)%3], key); got != u.want {
				t.Errorf("%s of %s after the TTL: got %q, want %q", u.name, key, got, u.want)
			}
		}
	}
	set := func(e history.Endpoint, key string) {
		if got := redis("SET", "41", "PX", fmt.Sprint(ttl.Milliseconds()))(e, strings.TrimPrefix(key, "0/")); got != "OK" {
			t.Fatalf("SET: %s", got)
		}
	}
	put := func(e history.Endpoint, key string) {
		if got := web(http.MethodPut, "?ttl=1s", nil)(e, key); got != "201" {
			t.Fatalf("PUT: %s", got)
		}
	}
	overRedis := []use{
		{"GET", redis("GET"), ""},
		{"PTTL", redis("PTTL"), "-2"},
		{"EXISTS", redis("EXISTS"), "0"},
		{"EXPIRE", redis("EXPIRE", "100"), "0"},
		{"INCR", redis("INCR"), "1"},
		{"SET NX", redis("SET", "new", "NX"), "OK"},
		{"KEYS", redis("KEYS"), ""},
	}
	overHTTP := []use{
		{"HTTP GET", web(http.MethodGet, "", nil), "404"},
		{"HTTP GET with r=1", web(http.MethodGet, "?r=1", nil), "404"},
		{"HTTP renewal", web(http.MethodPut, "?value=keep&ttl=1h", nil), "404"},
		{"HTTP If-None-Match", web(http.MethodPut, "", http.Header{"If-None-Match": {"*"}}), "201"},
	}
	check("key", overRedis, ttl, set)
	check("0/shared", overHTTP, ttl, set)
	check("plain", overHTTP, time.Second, put)

	// A busy machine delays single requests, but without a measured margin all take half a second.
	cluster.Await(t, time.Minute, "a read of a plain key right after its expiry time is fast", func() error {
		web(http.MethodPut, "?ttl=1s", nil)(nodes[0], "short")
		time.Sleep(time.Second)
		began := time.Now()
		if got := web(http.MethodGet, "", nil)(nodes[1], "short"); got != "404" || time.Since(began) > 100*time.Millisecond {
			return fmt.Errorf("got %s after %v", got, time.Since(began))
		}
		return nil
	})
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
