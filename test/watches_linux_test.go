//go:build system

package test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/load"
	"github.com/protocol7/snakes/test/support/cluster"
)

// crowd is a set of watches at one node, each on its own connection, that read as fast as they can.
type crowd struct {
	running sync.WaitGroup
	// These count the watches that received the start event, received the last key, or lost their
	// connection. events and bytes are totals over all watches.
	began, ended, lost atomic.Int64
	events, bytes      atomic.Int64
}

// startCrowd starts watches. Each stops at an event for the key last, or when its connection
// closes.
func startCrowd(t testing.TB, n *cluster.Node, watches int, last string) *crowd {
	t.Helper()
	c := new(crowd)
	for range watches {
		conn, err := net.Dial("tcp", n.Addr())
		must(t, err)
		t.Cleanup(func() { conn.Close() })
		_, err = io.WriteString(conn, "GET /-/watch HTTP/1.1\r\nHost: localhost\r\n\r\n")
		must(t, err)
		c.running.Go(func() { c.follow(conn, fmt.Appendf(nil, `"key":%q`, last)) })
	}
	return c
}

func (c *crowd) follow(conn net.Conn, last []byte) {
	lines := bufio.NewReader(conn)
	for {
		line, err := lines.ReadSlice('\n')
		c.bytes.Add(int64(len(line)))
		switch {
		case err != nil:
			c.lost.Add(1)
			return
		case bytes.HasPrefix(line, []byte("event: start")):
			c.began.Add(1)
		case bytes.HasPrefix(line, []byte("event: ")):
			c.events.Add(1)
		case bytes.Contains(line, last):
			c.ended.Add(1)
			return
		}
	}
}

// The kernel would kill a node that exceeds the memory limit of its control group. The test also
// prints the resource usage of the watches:
//
//	go test -tags system ./test -run ManyWatches -v -siege 15s
func TestManyWatchesLeaveASmallNodeAlive(t *testing.T) {
	const watches = 1500
	memory, limit := int64(512<<20), 192 // limit is the memory for the watches, in MiB
	if cluster.RaceEnabled() {
		memory, limit = 4*memory, 4*limit
	}
	c := cluster.New(t, cluster.Options{Nodes: 1, Memory: memory})
	c.Start()
	n := c.Node(0)
	measureOrdinary(t, n, 16, *siegeTime)
	before := residentMiB(t, n)
	crowd := startCrowd(t, n, watches, "theend")
	c.Await(60*time.Second, "all watches to begin", func() error {
		if began := crowd.began.Load(); began < watches {
			return fmt.Errorf("%d of %d have begun", began, watches)
		}
		return nil
	})
	quiet := residentMiB(t, n)
	l, err := load.Start(t.Context(), load.Config{
		Servers: []string{"http://" + n.Addr()}, Op: load.Put, Prefix: "watched", Keys: load.Uniform(100_000), Value: load.Value(256), Connections: 64,
	})
	must(t, err)
	most := 0
	for end := time.Now().Add(max(5*time.Second, *siegeTime)); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		most = max(most, residentMiB(t, n))
	}
	if most-before > limit {
		t.Errorf("%d watches take %d MiB under load, want at most %d", watches, most-before, limit)
	}
	r := l.Stop()
	if r.Requests() == 0 || r.Failures() > 0 {
		t.Errorf("writes: %d succeeded, failed: %s (%s); want none to fail", r.Requests(), r.Reasons(), r.Example)
	}
	must(t, n.Put("theend", "v").Expect(201))
	c.Await(60*time.Second, "each watch to be told of the last write", func() error {
		if ended, lost := crowd.ended.Load(), crowd.lost.Load(); ended < watches {
			return fmt.Errorf("%d of %d were, %d were lost", ended, watches, lost)
		}
		return nil
	})
	t.Logf("resident: %d MiB without watches, %d MiB with %d at rest, %d MiB at most under load; %.0f writes/s, median %v, p99 %v; %d events, %d MB told",
		before, quiet, watches, most, r.Throughput(), r.Quantile(0.5), r.Quantile(0.99), crowd.events.Load(), crowd.bytes.Load()/1e6)
}
