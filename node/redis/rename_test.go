package redis

import (
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

func TestRenameKeepsTypeAndExpiry(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	client.want("hset a f 1", "1", "expire a 100000", "1", "set b old", "OK")
	expiry := c.record("a").Ends
	client.want("renamenx a b", "0", "rename a b", "OK", "exists a", "0", "renamenx b c", "1", "hget c f", `"1"`)
	if got := c.record("c").Ends; got != expiry {
		t.Errorf("expires at %d, want %d", got, expiry)
	}
	client.want("rename a c", "-ERR no such key", "renamenx a c", "-ERR no such key", "rename c c", "OK", "renamenx c c", "0")

	c.write(t, "image", "image/png", "PNG")
	client.want("rename image c", "OK", "ttl c", "-1")
	c.wantRecord(t, "c", "image/png", "PNG")
}

func TestRenameIsRejectedWhereAtomicityIsExpected(t *testing.T) {
	client := newCluster().start(t, nil).dial()
	client.want("set a 1", "OK", "multi", "OK", "rename a b", "QUEUED", "exec", "[-CROSSSLOT...")
	client.want(`eval "return redis.call('rename', KEYS[1], 'b')" 1 a`, "-CROSSSLOT...", "mget a b", `["1" nil]`)
}

func TestConcurrentRenamesHaveOneWinner(t *testing.T) {
	n := newCluster().start(t, nil)
	first, second := n.dial(), n.dial()
	for range 40 {
		first.want("del x y", "...", "set a 1", "OK")
		first.send("rename a x")
		second.send("rename a y")
		if a, b := first.reply(), second.reply(); (a == "OK") == (b == "OK") {
			t.Fatalf("got %s and %s, want one OK", a, b)
		}
		first.want("exists a x y", "1")
	}
}

func TestRenameChecksTheDestinationBeforeItTakesTheSource(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"full disk":    func(c *Config) { c.CheckSpace = func(string) error { return replication.ErrDiskFull } },
		"unknown time": func(c *Config) { c.Now = func() (time.Time, bool) { return time.Now(), false } },
		"invalid key":  func(c *Config) { c.PlainKeys = true },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster()
			c.start(t, nil).dial().want("set a 1 ex 100000", "OK")
			before := c.record("a").Version
			c.start(t, change).dial().want("rename a b:1", "-...")
			if c.record("a").Version != before {
				t.Error("the source was written")
			}
		})
	}
}

func TestRenameAfterAFailure(t *testing.T) {
	unknown := &replication.QuorumError{Written: replication.WrittenUnknown}
	create := func(c *cluster, key string) { c.store(replication.Record{Key: key, Value: []byte("other")}) }
	for _, test := range []struct {
		name, command string
		// before runs before the n-th update, counted from 1, and returns its error.
		before       func(c *cluster, n int) error
		reply, after string
	}{
		{
			"the outcome of taking is unknown", "rename a b",
			func(_ *cluster, n int) error { return map[int]error{1: unknown}[n] },
			"-ERR...", `["1" nil]`,
		},
		{
			"the write has no effect", "rename a b",
			func(_ *cluster, n int) error {
				return map[int]error{2: replication.ErrNotReady, 3: replication.ErrNotReady}[n]
			},
			"-ERR this command had no effect...", `["1" nil]`,
		},
		{
			"the outcome of the write is unknown", "rename a b",
			func(_ *cluster, n int) error { return map[int]error{2: unknown}[n] },
			"-ERR the source key was deleted, and the destination may or may not have been written...", `[nil nil]`,
		},
		{
			"the source is written again", "rename a b",
			func(c *cluster, n int) error {
				if n != 2 {
					return nil
				}
				create(c, "a")
				return replication.ErrNotReady
			},
			"-ERR the destination was not written, and the value is lost...", `["other" nil]`,
		},
		{
			"the destination appears after the check", "renamenx a b",
			func(c *cluster, n int) error {
				if n == 3 {
					create(c, "b")
				}
				return nil
			},
			"0", `["1" "other"]`,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster()
			client := c.start(t, nil).dial()
			client.want("set a 1", "OK")
			updates := 0
			c.setFails(func(op, _ string) error {
				if op != "update" {
					return nil
				}
				updates++
				return test.before(c, updates)
			})
			client.want(test.command, test.reply)
			client.want("mget a b", test.after)
		})
	}
}

func TestAbandonedRenamePutsTheValueBack(t *testing.T) {
	c := newCluster()
	n := c.start(t, nil)
	client := n.dial()
	client.want("set a 1", "OK")
	var abandon sync.Once
	c.setFails(func(string, string) error { // runs on the goroutine of the session, while it takes the source
		abandon.Do(func() {
			n.mu.Lock()
			defer n.mu.Unlock()
			for s := range n.sessions {
				s.executor.BeforeWrite = func() error { return replication.ErrClosed }
			}
		})
		return nil
	})
	client.want("rename a b", "-ERR this command had no effect...")
	client.want("mget a b", `["1" nil]`)
}
