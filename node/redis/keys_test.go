package redis

import (
	"fmt"
	"io"
	"strings"
	"testing"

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
		listed := strings.Fields(strings.Trim(client.do("keys", name[:3]+"*"), "[]"))
		if got := client.do("del", strings.Trim(listed[0], `"`), strings.Trim(listed[1], `"`)) + client.do("exists", name+"a", name+"b"); got != "20" {
			t.Errorf("%.20s: deleting the listed names %s gave %s, want 2 and 0", name, listed, got)
		}
	}
	for _, args := range [][]string{{"get", strings.Repeat("x", 64<<10+1)}, {"mset", "a", "1", "b", strings.Repeat("x", 101)}} {
		if got := client.do(args...); !strings.HasPrefix(got, "-TOOLARGE") {
			t.Errorf("%s: got %s, want TOOLARGE", args[0], got)
		}
	}
	client.want("dbsize", "0")
}

func TestFlushDBInDatabaseZeroKeepsOtherDatabases(t *testing.T) {
	client := newCluster().start(t, nil).dial()
	client.want("mset a 1 0/a 1 01/a 1 +1/a 1 -1/a 1 10000/a 1 1 1 1x/a 1 x/1/a 1 42/x 1 9999/ 1", "OK")
	client.want("select 1", "OK", "set session 1", "OK", "select 10", "OK", "set session 1", "OK")
	client.want("select 0", "OK", "flushdb", "OK", "keys *", `["1/session" "10/session" "42/x" "9999/"]`)
	client.want("select 1", "OK", "flushdb", "OK", "select 0", "OK", "keys *", `["10/session" "42/x" "9999/"]`)
	client.want("flushall", "OK", "keys *", "[]")
}

// A node that is shutting down waits for its connections.
func TestFlushStopsWhenTheConnectionDrains(t *testing.T) {
	t.Parallel()
	c := newCluster()
	n := c.start(t, nil)
	client := n.dial()
	client.want("mset a 1 "+endlessFlush+" 1", "OK")
	c.setFails(func(string, string) error { n.EndConnections(); return nil })
	client.want("flushdb", unserved+"only some of the keys were deleted...")
	client.wantEnd()
}

func TestFailedFlushIsRetryableOnlyIfItDeletedNothing(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	for written, want := range map[replication.Written]string{"": "-TRYAGAIN...", replication.WrittenUnknown: unserved + "only some..."} {
		c.setFails(func(string, string) error {
			return &replication.QuorumError{Need: 2, Alive: 1, Known: 3, Written: written}
		})
		client.want("flushall", want)
	}
}
