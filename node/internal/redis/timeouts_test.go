//go:build e2e

package redis

import (
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
)

func TestAbandonedTransactionReleasesItsMemory(t *testing.T) {
	t.Parallel()
	n := newCluster().start(t, nil)
	small, large := n.dial(), n.dial()
	small.want("multi", "OK", "incr a", "QUEUED")
	large.want("multi", "OK", "set a "+strings.Repeat("x", 60_000), "QUEUED")
	began := time.Now()
	large.wantEnd()
	if took := time.Since(began); took < clientconn.ProgressTime-time.Second {
		t.Errorf("it ended after %v, want %v", took, clientconn.ProgressTime)
	}
	small.want("exec", "[1]")
}

func TestSharedLimitsApply(t *testing.T) {
	t.Parallel()
	c := newCluster()
	var limits backpressure.Limits
	client := c.start(t, func(c *Config) { limits = c.Limits }).dial()
	client.want("set a "+strings.Repeat("x", 60_000), "OK")
	for limit, sent := range map[*backpressure.Limiter]string{limits.Requests: "*3\r\n$3\r\nset\r\n$1\r\na\r\n$50000\r\n" + strings.Repeat("y", 50_000), limits.Responses: "get a", limits.Reads: "get a", limits.Writes: "incr b"} {
		if err := limit.Acquire(t.Context(), 64<<20); err != nil {
			t.Fatal(err)
		}
		client.want(sent, "-TRYAGAIN...")
		limit.Release(64 << 20)
	}
	client.want("strlen a", "60000", "get b", "nil")
}
