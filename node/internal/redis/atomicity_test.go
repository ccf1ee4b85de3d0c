package redis

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

func TestRejectedSetDoesNotHideTheValue(t *testing.T) {
	client := newCluster().start(t, nil).dial()
	for _, rejected := range []string{"setex k 0 x", "psetex k -1 x", "set k x EX 0", "set k x PX soon", "set k x EX 9223372036854775807"} {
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
		c.failWith(replication.ErrNotReady)
		client.want("watch a", "-TRYAGAIN...")
		c.setFails(nil)
	}
	client.want("watch a", "OK", "select 1", "OK", "watch b", "-CROSSSLOT...", "select 0", "OK")
	exec("-EXECABORT...")
	exec("[1]")
	failWatch()
	exec("-EXECABORT...")
	failWatch()
	client.want("watch a", "OK") // a successful retry
	exec("[2]")
	failWatch()
	client.want("unwatch", "OK")
	exec("[3]")
}

func TestTTLStartsWhenTheWriteIsApplied(t *testing.T) {
	c := newCluster()
	n := c.start(t, nil)
	client := n.dial()
	c.use(0)
	writes := n.config.Limits.Writes
	c.must(writes.Acquire(t.Context(), 64<<20))
	client.send("set session 1 EX 1000")
	time.Sleep(20 * time.Millisecond) // the test also passes if the write has not arrived yet
	released, _ := c.Replica.ClusterTime()
	writes.Release(64 << 20)
	client.wantReplies("OK")
	c.wantExpiry("session", released.Add(1000*time.Second), released.Add(time.Hour))
}
