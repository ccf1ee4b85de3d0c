package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestOneDeleteClearsMoreThanATransactionMayRead(t *testing.T) {
	t.Parallel()
	cfg := Config{Bind: loopback, Data: t.TempDir(), Memory: 256 << 20}
	n := run(t, cfg)
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabase(t)
	_ = c.SetDeadline(time.Now().Add(3 * time.Minute))
	c.Fill("paged", 1000)
	keys := " paged"
	for i := range 40 {
		keys += fmt.Sprint(" page", i)
		c.Want(fmt.Sprintf("setrange page%d 999999 x", i), "1000000")
	}
	n.Stop(t)()

	n = run(t, cfg) // with empty caches
	c = n.DialDatabase(t)
	c.Want("del"+keys, "41")
	c.Want("dbsize", "0")
	nodetest.Await(t, "the removal of the values and pages", func() bool {
		return n.store.Usage("9/").Bytes+n.store.Usage(replication.PagePrefix).Bytes == 0
	})
}
