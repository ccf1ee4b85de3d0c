//go:build system

package faults

import (
	"fmt"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/contents"
)

// If all members are equally slow, the short timeouts for a single slow member must not affect any client.
func TestNothingIsLostOnSlowDisksOrSaturatedCPUs(t *testing.T) {
	for name, impair := range map[string]func(*testing.T, *cluster.Cluster){
		"slow disks":     slowDownAllDisks,
		"saturated CPUs": saturateCPUs,
	} {
		t.Run(name, func(t *testing.T) {
			c := cluster.Start(t, members)
			var nodes []history.Endpoint
			for _, n := range c.Nodes() {
				nodes = append(nodes, contents.CreateDatabase(t, n, 9))
			}
			var subscribers []*redis.Conn
			for _, n := range c.Nodes() {
				subscribers = append(subscribers, subscribe(t, n, "counts"))
			}
			checkJobs := startJobs(t, nodes)
			impair(t, c)
			count := countAndPublish(t, nodes, 20*time.Second)
			t.Logf("%d increments and messages", count)
			if got, err := nodes[0].Do("GET", "counter"); string(got) != strconv.Itoa(count) {
				t.Errorf("the counter is %s after %d increments: %v", got, count, err)
			}
			for i, conn := range subscribers {
				if err := readDistinctMessages(conn, count); err != nil {
					t.Errorf("subscriber of node %d: %v", i, err)
				}
			}
			checkJobs()
		})
	}
}

func slowDownAllDisks(t *testing.T, c *cluster.Cluster) {
	for _, n := range c.Nodes() {
		slowDown(t, n, 100*time.Millisecond)
	}
}

// saturateCPUs runs four busy loops per core until the end of the test.
func saturateCPUs(t *testing.T, _ *cluster.Cluster) {
	for range 4 * runtime.NumCPU() {
		loop := exec.CommandContext(t.Context(), "sh", "-c", "while kill -0 $PPID; do :; done")
		cluster.Must(t, loop.Start())
		t.Cleanup(func() { _ = loop.Wait() }) // the context has killed it
	}
}

func subscribe(t *testing.T, n *cluster.Node, channel string) (subscriber *redis.Conn) {
	cluster.Await(t, time.Minute, "the node accepts a subscriber", func() error {
		conn, err := n.Dial(t.Context(), "tcp", n.Addr())
		if err != nil {
			return err
		}
		t.Cleanup(func() { conn.Close() })
		subscriber = redis.NewConn(conn)
		_, err = subscriber.Do("SUBSCRIBE", channel)
		return err
	})
	return subscriber
}

// countAndPublish lets 30 clients increment a counter and publish each result. Every command must succeed.
func countAndPublish(t *testing.T, nodes []history.Endpoint, duration time.Duration) (count int) {
	const maxCount = 20_000 // the messages must fit into the buffers of a subscriber that reads them afterwards
	var done atomic.Int64
	var clients sync.WaitGroup
	began := time.Now()
	for i := range 30 {
		e := nodes[i%len(nodes)]
		clients.Go(func() {
			for time.Since(began) < duration && done.Load() < maxCount {
				result, err := e.Do("INCR", "counter")
				if err == nil {
					_, err = e.Do("PUBLISH", "counts", string(result))
				}
				if err != nil {
					t.Errorf("%s after %v: %v", e.URL, time.Since(began), err)
					return
				}
				done.Add(1)
			}
		})
	}
	clients.Wait()
	return int(done.Load())
}

func readDistinctMessages(subscriber *redis.Conn, count int) error {
	if err := subscriber.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		return err
	}
	received := make(map[string]bool)
	for range count {
		reply, err := subscriber.ReadReply()
		message := string(reply)
		if err != nil || received[message] || !strings.HasPrefix(message, "message") {
			return fmt.Errorf("got %q and %v after %d of %d messages", message, err, len(received), count)
		}
		received[message] = true
	}
	return nil
}
