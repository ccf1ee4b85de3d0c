package redis

import (
	"testing"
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

	c.write("image", "image/png", "PNG")
	client.want("rename image c", "OK", "ttl c", "-1")
	c.wantRecord("c", "image/png", "PNG")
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
