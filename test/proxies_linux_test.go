//go:build e2e

package test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// abandon sends a request through a proxy, and disconnects after a second without a response.
func abandon(t *testing.T, address, method, target, body string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if response, err := openThrough(ctx, address, method, target, body); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("%s %s: got %v, %v; want a timeout", method, target, response, err)
	}
}

func TestAbandonedWritesAreNotExecutedBehindProxies(t *testing.T) {
	forEachProxy(t, func(t *testing.T, proxy string) {
		c := cluster.Start(t, 3)
		address := startProxy(t, proxy, c.Node(0).Addr())
		must(t, sendThrough(address, "GET", "/-/healthy", "").Expect(http.StatusOK))
		must(t, c.Node(1).Retry("PUT", "/0/other", "1").Expect(http.StatusCreated))
		c.Node(0).Freeze()
		var keys []string
		var clients sync.WaitGroup
		for _, row := range []struct{ key, method, target, body string }{
			{"put", "PUT", "/put", "7"},
			{"delete", "DELETE", "/delete", ""},
			{"add", "POST", "/add?add=1", ""},
			{"batch", "POST", "/-/batch", `[{"put":"batch","value":"7"}]`},
			{"0/command", "POST", "/-/redis/0", `["SET","command","7"]`},
		} {
			keys = append(keys, row.key)
			clients.Go(func() { abandon(t, address, row.method, row.target, row.body) })
		}
		for key, request := range abandonedWrites {
			if proxy == "HAProxy" && strings.HasPrefix(key, "0/redis") {
				keys = append(keys, key)
				conn, err := net.Dial("tcp", address)
				must(t, err)
				_, err = io.WriteString(conn, request)
				must(t, err)
				clients.Go(func() {
					time.Sleep(time.Second)
					_ = conn.Close() // fails only if it is closed
				})
			}
		}
		clients.Wait()
		for _, key := range keys {
			must(t, c.Node(1).Retry("PUT", "/"+key, "1").Expect(http.StatusCreated))
		}
		time.Sleep(time.Second) // a shorter pause is not an interruption
		c.Node(0).Thaw()
		c.AwaitMembers(time.Minute)
		c.Throughout(2*time.Second, "the newer values remain", func() (err error) {
			for _, key := range keys {
				err = errors.Join(err, c.Node(2).Retry("GET", "/"+key, "").Expect(http.StatusOK, "1"))
			}
			return err
		})
	})
}

func TestDepartedWaitersGetNothingBehindProxies(t *testing.T) {
	forEachProxy(t, func(t *testing.T, proxy string) {
		_, address := startBehindProxy(t, proxy)
		const held = "/-/locks/job?holder=01234567890123456789"
		must(t, sendThrough(address, "POST", held+"&ttl=10m", "").Expect(http.StatusOK))
		abandon(t, address, "POST", "/-/locks/job?wait=5m&ttl=10m", "")
		abandon(t, address, "POST", "/-/redis/1", `["BLPOP","jobs",0]`)
		// This wait also gives the disconnects time to reach the node.
		must(t, sendThrough(address, "POST", "/-/locks/job?wait=1s", "").Expect(http.StatusConflict))
		must(t, sendThrough(address, "DELETE", held, "").Expect(http.StatusNoContent))
		must(t, sendThrough(address, "POST", "/-/locks/job?wait=20s", "").Expect(http.StatusOK))
		must(t, sendThrough(address, "POST", "/-/redis/1", `["LPUSH","jobs","invoice"]`).Expect(http.StatusOK))
		if r := sendThrough(address, "POST", "/-/redis/1", `["BLPOP","jobs",5]`); !strings.Contains(r.Body, "invoice") {
			t.Errorf("the next worker got %s, want the job", r)
		}
	})
}
