package redis

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/backpressure"
	"github.com/protocol7/snakes/replication"
)

func TestRejectedSetDoesNotHideTheValue(t *testing.T) {
	for _, rejected := range []string{"setex k 0 x", "psetex k -1 x", "set k x EX 0", "set k x PX soon", "set k x EX 9223372036854775807"} {
		client := newCluster().start(t, nil).dial()
		client.want("set k 1000", "OK")
		client.want(rejected, "-ERR...", "incr k", "1001")
		client.want(rejected, "-ERR...", "set k stolen NX", "nil")
		client.want("multi", "OK", rejected, "QUEUED", "incr k", "QUEUED", "exec", "[-ERR...")
		client.want("get k", `"1002"`)
	}
}

func TestWatchOnMissingKeyNoticesSetAndDelete(t *testing.T) {
	n := newCluster().start(t, nil)
	client, other := n.dial(), n.dial()
	for range 2 { // first without a record, then with a tombstone
		client.want("watch k", "OK")
		other.want("set k 1", "OK")
		other.want("del k", "1")
		client.want("multi", "OK", "set k 2", "QUEUED", "exec", "nil", "get k", "nil")
	}
	client.want("watch k", "OK", "multi", "OK", "set k 2", "QUEUED", "exec", "[OK]")
}

func TestExecAbortsAfterRejectedWatch(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	exec := func(want string) {
		t.Helper()
		client.want("multi", "OK", "incr a", "QUEUED", "exec", want)
	}
	failWatch := func() {
		t.Helper()
		c.setFails(func(string, string) error { return replication.ErrNotReady })
		client.want("watch a", "-TRYAGAIN...")
		c.setFails(nil)
	}
	client.want("watch a b", "-CROSSSLOT...", "watch a", "OK")
	exec("-EXECABORT...")
	exec("[1]")
	failWatch()
	exec("-EXECABORT...")
	failWatch()
	client.want("watch a", "OK") // a successful retry
	exec("[2]")
	client.want("watch a b", "-CROSSSLOT...", "unwatch", "OK")
	exec("[3]")
}

// TestTTLStartsWhenTheWriteIsApplied lets an hour pass while a write waits.
func TestTTLStartsWhenTheWriteIsApplied(t *testing.T) {
	c := newCluster()
	var waited atomic.Int64
	var limits backpressure.Limits
	n := c.start(t, func(config *Config) {
		limits = config.Limits
		config.Now = func() (time.Time, bool) { return time.Now().Add(time.Duration(waited.Load())), true }
	})
	client := n.dial()

	c.setFails(func(string, string) error { waited.Add(int64(time.Hour)); return nil })
	client.want("set lock 1 NX EX 1000", "OK")
	c.setFails(nil)
	client.want("expire lock 900 GT", "0") // more than 900 s are left

	if err := limits.Writes.Acquire(t.Context(), 64<<20); err != nil {
		t.Fatal(err)
	}
	client.send("set session 1 EX 1000")
	time.Sleep(20 * time.Millisecond) // the test also passes if the write has not arrived yet
	waited.Add(int64(time.Hour))
	limits.Writes.Release(64 << 20)
	if got := client.reply(); got != "OK" {
		t.Fatalf("got %s, want OK", got)
	}
	client.want("expire session 900 GT", "0") // more than 900 s are left
}
