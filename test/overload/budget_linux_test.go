//go:build system

package overload

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/bench/machine"
	"github.com/protocol7/snakes/test/support/cluster"
)

// pressure is a group of Redis clients, each of which repeats a pipeline on its own key.
type pressure struct {
	name     string
	clients  int
	pipeline func(key string) [][]string
	served   atomic.Int64
}

func newPressures() []*pressure {
	const hold = "local t = {} for i = 1, 36 do t[i] = string.rep('x', 1000000 + i) end "
	large := strings.Repeat("v", 500_000)
	return []*pressure{
		{name: "scripts", clients: 16, pipeline: func(key string) [][]string {
			return [][]string{{"eval", hold + "for i = 1, 300000 do end return #t", "1", key}}
		}},
		{name: "scripts on several keys", clients: 4, pipeline: func(key string) [][]string {
			return [][]string{{"eval", "redis.call('mget', 'a', 'b') " + hold + "return redis.call('incr', KEYS[1])", "1", key}}
		}},
		{name: "publishers", clients: 4, pipeline: func(string) [][]string {
			return [][]string{{"publish", "news", large}}
		}},
		{name: "large pipelines", clients: 16, pipeline: func(key string) [][]string {
			return append([][]string{{"set", key, large}}, slices.Repeat([][]string{{"get", key}}, 50)...)
		}},
		{name: "long pipelines", clients: 16, pipeline: func(key string) (all [][]string) {
			for i := range 1000 {
				all = append(all, []string{"set", fmt.Sprint(key, ":", i), large[:100]})
			}
			return all
		}},
		{name: "collections", clients: 16, pipeline: func(key string) [][]string {
			fill := []string{"sadd", key}
			for i := range 50_000 {
				fill = append(fill, strconv.Itoa(i))
			}
			return [][]string{fill, {"srem", key, "7"}, {"scard", key}}
		}},
	}
}

// repeat sends the pipeline until the connection fails. Overload errors are expected.
func (p *pressure) repeat(conn *redis.Conn, key string) {
	commands := p.pipeline(key)
	var request []byte
	for _, args := range commands {
		request = redis.AppendCommand(request, args...)
	}
	for {
		if _, err := conn.Write(request); err != nil {
			return
		}
		for range commands {
			if _, err := conn.ReadReply(); err == nil {
				p.served.Add(1)
			} else if _, isReply := errors.AsType[redis.ServerError](err); !isReply {
				return
			}
		}
	}
}

// TMPDIR must not be a tmpfs, whose files would count towards the memory limit.
func TestASmallNodeStaysWithinItsMemoryUnderMixedPressure(t *testing.T) {
	if cluster.RaceEnabled() {
		t.Skip("the race detector takes ten times the memory")
	}
	const limit = 256_000_000
	c := cluster.New(t, cluster.Options{
		Nodes: 1, Memory: limit, Env: []string{"GOMAXPROCS=8"},
	})
	c.Start()
	n := c.Node(0)
	var running sync.WaitGroup
	t.Cleanup(running.Wait) // after the connections have been closed
	dial := func() *redis.Conn {
		conn, err := n.Dial(t.Context(), "tcp", n.Addr())
		cluster.Must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		return redis.NewConn(conn)
	}
	pressures := newPressures()
	for i, p := range pressures {
		for client := range p.clients {
			conn := dial()
			running.Go(func() { p.repeat(conn, fmt.Sprint(i, ":", client)) })
		}
	}
	// These subscribers never read, so the node keeps disconnecting them.
	for end := time.Now().Add(3 * *span); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
		_, err := dial().Write(redis.AppendCommand(nil, "subscribe", "news"))
		cluster.Must(t, err)
	}
	for _, p := range pressures {
		c.Await(time.Minute, p.name+" are served", func() error {
			if p.served.Load() == 0 {
				return errors.New("no command has succeeded")
			}
			return nil
		})
		t.Logf("%s: %d commands", p.name, p.served.Load())
	}
	// The kernel can drop the pages of the binary at any time, so they do not count.
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	cluster.Must(t, err)
	binaryKiB, err := strconv.Atoi(strings.TrimSuffix(machine.Field(text, "RssFile", ""), " kB"))
	cluster.Must(t, err)
	peak := peakMiB(t, n) << 20
	t.Logf("peak memory: %d MB, including %d MB of the binary", peak/1e6, binaryKiB<<10/1e6)
	if peak-binaryKiB<<10 > limit {
		t.Error("the node has exceeded its memory limit")
	}
}
