//go:build system

package faults

import (
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/contents"
)

// slowDown delays every sync of a node until the end of the test.
func slowDown(t testing.TB, n *cluster.Node, latency time.Duration) {
	t.Helper()
	if _, err := exec.LookPath("strace"); err != nil {
		cluster.SkipMissing(t, "%v", err)
	}
	stop, err := attachStrace(n.PID(), "fdatasync,fsync,syncfs", fmt.Sprint("delay_enter=", latency.Microseconds()))
	cluster.Must(t, err)
	t.Cleanup(func() {
		n.KillIfRunning()
		cluster.Must(t, stop())
	})
}

// incrementFor runs 64 clients, spread over nodes, that increment one key for the given time. In database 0,
// half of them use the Redis protocol. It returns the increments per second. Every increment must succeed.
func incrementFor(t testing.TB, duration time.Duration, key string, nodes ...*cluster.Node) float64 {
	name, isInDatabase := strings.CutPrefix(key, databasePrefix)
	var done, failed atomic.Int64
	var running sync.WaitGroup
	began := time.Now()
	for client := range 64 {
		e := contents.EndpointOf(nodes[client%len(nodes)])
		increment := func() error {
			_, err := e.Do("INCR", name)
			return err
		}
		if !isInDatabase || client%2 == 0 {
			increment = func() error {
				if r := e.Request(http.MethodPost, "/"+key+"?add=1", "", nil); r.Status != http.StatusOK {
					return fmt.Errorf("%+v", r)
				}
				return nil
			}
		}
		running.Go(func() {
			defer e.Redis.Close()
			defer e.HTTP.CloseIdleConnections()
			for time.Since(began) < duration {
				if err := increment(); err == nil {
					done.Add(1)
				} else if failed.Add(1) <= 5 {
					t.Errorf("increment through %s: %v", e.URL, err)
				}
			}
		})
	}
	running.Wait()
	if failed.Load() > 0 {
		t.Errorf("%d of %d increments failed", failed.Load(), failed.Load()+done.Load())
	}
	return float64(done.Load()) / time.Since(began).Seconds()
}

func TestAContendedCounterOnSlowDisksHasNoErrors(t *testing.T) {
	t.Run("plain key", func(t *testing.T) { contendOnSlowDisks(t, "") })
	t.Run("database", func(t *testing.T) { contendOnSlowDisks(t, databasePrefix) })
}

func contendOnSlowDisks(t *testing.T, prefix string) {
	c := cluster.Start(t, members)
	cluster.Must(t, c.Node(0).Retry(http.MethodPut, "/"+prefix+"warmup", "0").Expect(http.StatusCreated))
	for _, n := range c.Nodes() {
		slowDown(t, n, 100*time.Millisecond)
	}
	// A disk that slows down during a turn may cause an unknown outcome. These writes take the additional syncs of
	// new journals, and let the leases adapt to the latency.
	for i := range 3 * members {
		cluster.Must(t, c.Node(i%members).Retry(http.MethodPost, "/"+prefix+"warmup?add=1", "").Expect(http.StatusOK))
	}
	t.Logf("%.0f increments per second", incrementFor(t, 15*time.Second, prefix+"counter", c.Nodes()...))
}

// BenchmarkOneSlowDisk reports the throughput of a contended plain counter while one node needs 200 ms per
// sync, relative to the same cluster before. The clients use the other two nodes. Each node is the
// slow one once, so one of the results has a slow arbiter.
func BenchmarkOneSlowDisk(b *testing.B) {
	for slow := range members {
		b.Run(fmt.Sprint("node ", slow), func(b *testing.B) {
			c := cluster.Start(b, members)
			healthy := []*cluster.Node{c.Node((slow + 1) % members), c.Node((slow + 2) % members)}
			before := incrementFor(b, 5*time.Second, "counter", healthy...)
			slowDown(b, c.Node(slow), 200*time.Millisecond)
			after := incrementFor(b, 10*time.Second, "counter", healthy...)
			b.ReportMetric(before, "increments/s")
			b.ReportMetric(after/before, "ratio")
			b.ReportMetric(0, "ns/op")
		})
	}
}
