package redis

import (
	"testing"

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

func TestRenameRejectsAnInvalidDestinationBeforeItWrites(t *testing.T) {
	c := newCluster()
	c.start(t, nil).dial().want("set a 1", "OK")
	before := c.record("a").Version
	c.start(t, func(c *Config) { c.PlainKeys = true }).dial().want("rename a b:1", "-...")
	if c.record("a").Version != before {
		t.Error("the source was written")
	}
}

func TestRenameWithFailuresAndConcurrentWrites(t *testing.T) {
	unknown := &replication.QuorumError{Written: replication.WrittenUnknown}
	rejected := &replication.QuorumError{Written: replication.WrittenNo}
	type step = func(c *cluster) error
	fail := func(err error) step { return func(*cluster) error { return err } }
	store := func(records ...replication.Record) step {
		return func(c *cluster) error {
			for _, r := range records {
				c.store(r)
			}
			return nil
		}
	}
	value := func(key, text string) replication.Record { return replication.Record{Key: key, Value: []byte(text)} }
	deleted := func(key string) replication.Record { return replication.Record{Key: key, Deleted: true} }
	for _, test := range []struct {
		name, command string
		// before[n] runs before the n-th update, counted from 1, and returns its error. The first update is
		// the copy, and the second deletes the source.
		before       map[int]step
		reply, after string
	}{
		{"the copy is rejected", "rename a b", map[int]step{1: fail(rejected)}, "-TRYAGAIN...", `["1" "old"]`},
		{
			"the outcome of the copy is unknown", "rename a b",
			map[int]step{1: fail(unknown)},
			unserved + "the source key is unchanged, and the destination may have been written...", `["1" "old"]`,
		},
		{"the delete is rejected", "rename a b", map[int]step{2: fail(rejected)}, "-TRYAGAIN...", `["1" "old"]`},
		{
			"the outcome of the delete is unknown", "rename a b",
			map[int]step{2: fail(unknown)},
			unserved + "the destination was written, and the source key may still exist...", `["1" "1"]`,
		},
		{
			"the copy cannot be undone", "rename a b",
			map[int]step{2: fail(rejected), 3: fail(rejected)},
			unserved + "the source key was not deleted, and the destination may hold a copy...", `["1" "1"]`,
		},
		{"the source is deleted", "rename a b", map[int]step{2: store(deleted("a"))}, "-ERR no such key", `[nil "old"]`},
		{
			"both keys are deleted", "rename a b",
			map[int]step{2: store(deleted("a"), deleted("b"))},
			unserved + "the source key was not deleted...", `[nil nil]`,
		},
		{
			"a rename on release 1.3.0, which takes no lock, wins", "rename a b",
			map[int]step{2: store(value("b", "1"), deleted("a"))},
			unserved + "the source key was not deleted...", `[nil "1"]`,
		},
		{"the source changes", "rename a b", map[int]step{2: store(value("a", "2"))}, "OK", `[nil "2"]`},
		{
			"the source changes and is then deleted", "rename a b",
			map[int]step{2: store(value("a", "2")), 4: store(deleted("a"))},
			"-ERR no such key", `[nil "old"]`,
		},
		{
			"the source keeps changing", "rename a b",
			map[int]step{2: store(value("a", "2")), 4: store(value("a", "3")), 6: store(value("a", "4"))},
			"OK", `[nil "4"]`,
		},
		{
			"RENAMENX replaces its own copy", "renamenx a b",
			map[int]step{1: store(deleted("b")), 2: store(value("a", "2"))},
			"1", `[nil "2"]`,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster()
			client := c.start(t, nil).dial()
			client.want("mset a 1 b old", "OK")
			updates := 0
			c.setFails(func(op, key string) error {
				if op != "update" || replication.IsInternalKey(key) {
					return nil
				}
				updates++
				if before := test.before[updates]; before != nil {
					return before(c)
				}
				return nil
			})
			client.want(test.command, test.reply)
			client.want("mget a b", test.after)
		})
	}
}

func TestDeleteOfADeletedKeyWritesOnlyWhileAMemberIsDown(t *testing.T) {
	for _, isDown := range []bool{false, true} {
		c := newCluster()
		client := c.start(t, func(c *Config) { c.IsMemberDown = func() bool { return isDown } }).dial()
		client.want("set a 1", "OK", "del a", "1")
		before := c.record("a").Version
		client.want("del a never", "0", "exists a", "0")
		if isRenewed := c.record("a").Version != before; isRenewed != isDown {
			t.Errorf("member down: %t, but tombstone renewed: %t", isDown, isRenewed)
		}
		if !c.record("never").Version.IsZero() {
			t.Errorf("member down: %t, and a key that never existed has a tombstone", isDown)
		}
	}
}
