package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

func TestAFlushAfterARejectedSelectDeletesNothing(t *testing.T) {
	t.Parallel()
	const blocked = "-NOPERM nothing was flushed..."
	for _, isCreated := range []bool{false, true} {
		n := runShared(t, sharedTokens)
		if isCreated {
			n.awaitStatus(t, adminToken, "PUT /-/databases/1?atomic=true", 200)
		}
		for _, start := range [][]string{
			{"auth " + shopToken, "select 2"},
			{"auth " + shopToken, "select 2", "auth " + shopToken},
			{"auth " + shopToken, "select 2", "hello 2 auth default " + shopToken},
			{"auth " + shopToken, "select 2", "select 0"},
			{"auth " + shopToken, "multi", "select 2", "flushdb", "exec"},
			{"select 2", "auth " + shopToken},
			{"auth " + adminToken, "select 1", "select 10000"},
			{"auth " + adminToken, "select 1", "select cache"},
		} {
			t.Log(isCreated, start)
			n.dialAs(t, shopToken).want("rpush jobs a", ":1")
			c := n.dialRedis(t)
			for _, command := range start {
				c.do(strings.Fields(command)...)
			}
			c.want("flushdb", blocked, "flushall async", blocked, "multi", "+OK", "flushdb", "+QUEUED", "exec", "-...")
			c.want("eval redis.call('flushdb') 0", "-...", "rpush jobs b", ":2")
			c.want("select 1", "+OK", "flushdb", "+OK", "llen jobs", ":0")
		}
		n.dialAs(t, shopToken).want("select 0", "-NOPERM...", "flushdb", "+OK")
	}
}

func TestOneDeleteClearsMoreThanATransactionMayRead(t *testing.T) {
	t.Parallel()
	cfg := Config{Bind: loopback, Data: t.TempDir(), Memory: 256 << 20}
	n := run(t, cfg)
	n.createDatabase(t, head.Settings{})
	c := n.dialDatabase(t)
	_ = c.SetDeadline(time.Now().Add(3 * time.Minute))
	c.fill("paged", 1000)
	keys := " paged"
	for i := range 40 {
		keys += fmt.Sprint(" page", i)
		c.want(fmt.Sprintf("setrange page%d 999999 x", i), "1000000")
	}
	n.stop(t)()

	n = run(t, cfg) // with empty caches
	c = n.dialDatabase(t)
	c.want("del"+keys, "41")
	c.want("dbsize", "0")
	awaitTrue(t, "the removal of the values and pages", func() bool {
		return n.store.Usage("9/").Bytes+n.store.Usage(replication.PagePrefix).Bytes == 0
	})
}
