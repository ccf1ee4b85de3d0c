package redis

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/http/wire"
	"github.com/protocol7/snakes/replication"
)

// do sends one command as an array, which may be longer than an inline command, and returns its reply.
func (c *testClient) do(args ...string) string {
	c.t.Helper()
	encoded := fmt.Sprintf("*%d\r\n", len(args))
	for _, arg := range args {
		encoded += fmt.Sprintf("$%d\r\n%s\r\n", len(arg), arg)
	}
	if _, err := io.WriteString(c, encoded); err != nil {
		c.t.Fatal(err)
	}
	return c.reply()
}

func TestLongKeys(t *testing.T) {
	client := newCluster().start(t, func(c *Config) { c.MaxValue = 100 }).dial()
	client.want("select 1", "OK")
	for _, name := range []string{strings.Repeat("語", 29), "/grid/?" + strings.Repeat("f=a,b&", 33), strings.Repeat("x", 64<<10-1)} {
		got := client.do("mset", name+"a", "1", name+"b", "2") + client.do("incr", name+"b") + client.do("mget", name+"a", name+"b", name+"c")
		if want := `OK3["1" "3" nil]`; got != want {
			t.Errorf("%.20s: got %s, want %s", name, got, want)
		}
		if got, want := client.do("keys", name[:3]+"*a"), fmt.Sprintf("[%q]", name+"a"); got != want {
			t.Errorf("%.20s: KEYS gave %.50s, want the whole name", name, got)
		}
		if got := client.do("del", name+"a", name+"b") + client.do("exists", name+"a", name+"b"); got != "20" {
			t.Errorf("%.20s: deleting gave %s, want 2 and 0", name, got)
		}
	}
	for _, args := range [][]string{{"get", strings.Repeat("x", 64<<10+1)}, {"mset", "a", "1", "b", strings.Repeat("x", 101)}} {
		if got := client.do(args...); !strings.HasPrefix(got, "-TOOLARGE") {
			t.Errorf("%s: got %s, want TOOLARGE", args[0], got)
		}
	}
	client.want("dbsize", "0")
}

// A node that is shutting down waits for its connections.
func TestFlushStopsWhenTheConnectionDrains(t *testing.T) {
	t.Parallel()
	c := newCluster()
	n := c.start(t, nil)
	client := n.dial()
	client.want("set a 1", "OK")
	var once sync.Once
	c.setFails(func(op string) error {
		if op == opRead { // FLUSHALL lists the databases
			once.Do(func() {
				n.EndConnections()
				time.Sleep(flushGrace * 3 / 2)
			})
		}
		return nil
	})
	client.want("flushall", "-...")
	client.wantEnd()
	c.wantRecord("a", wire.PlainText, "1")
}

func TestFailedFlushIsRetryableOnlyIfItDeletedNothing(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	client.want("set a 1", "OK", "select 1", "OK", "set a 1", "OK")
	unavailable := &replication.QuorumError{Need: 2, Alive: 1, Known: 3, Written: replication.WrittenNo}
	c.failWith(unavailable)
	client.want("flushall", "-TRYAGAIN...")
	var commits atomic.Int64
	c.setFails(func(op string) error {
		if op == opCommit && commits.Add(1) > 1 {
			return unavailable
		}
		return nil
	})
	client.want("flushall", unserved+"only some...")
}
