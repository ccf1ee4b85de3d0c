package redis

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/replication"
)

func TestCommandsOnDifferentKeysTakeEffectInOrder(t *testing.T) {
	n := newCluster().start(t, nil)
	writer, reader := n.dial(), n.dial()
	for range 100 {
		writer.send("incr first", "incr second", "multi", "incr a", "incr b", "exec")
		reader.send("eval \"return (redis.call('get', 'first') or '0') - (redis.call('get', 'second') or '0')\" 0", "mget a b")
		if lead := reader.reply(); lead != "0" && lead != "1" {
			t.Fatalf("the first key is ahead by %s", lead)
		}
		if pair := strings.Fields(strings.Trim(reader.reply(), "[]")); pair[0] != pair[1] {
			t.Fatalf("a reader saw half of a block: %s", pair)
		}
		for range 6 {
			writer.reply()
		}
	}
}

func TestAFailedCommitWritesNoPartOfATransaction(t *testing.T) {
	c := newCluster()
	client := c.start(t, nil).dial()
	c.failWith(&replication.QuorumError{Op: "put", Need: 2, Alive: 1, Known: 3, Written: replication.WrittenNo})
	client.want("multi", "OK", "set data 1", "QUEUED", "set flag 1", "QUEUED", "exec", "-TRYAGAIN...")
	c.setFails(nil)
	client.want("mget data flag", "[nil nil]")
	// As in Redis, an invalid command does not stop the transaction.
	client.want("multi", "OK", "setex a 0 1", "QUEUED", "set flag 1", "QUEUED", "exec", "[-ERR invalid expire...", "get flag", `"1"`)
}
