package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestGroupReadersOnTheProducersNodeDoNotStarveOthers(t *testing.T) {
	t.Parallel()
	a, b := runTwo(t, Config{})
	a.createDatabase(t, head.Settings{})
	producer := a.DialDatabase(t)
	producer.Want("xgroup create s g $ mkstream", "OK")
	remote := b.block(t, "xreadgroup group g remote block 0 streams s >")
	for i := range 2 {
		line := fmt.Sprintf("xreadgroup group g local%d block 0 streams s >", i)
		local := a.block(t, line)
		go func() { // ends when the connection closes
			for reply := local.Next(); strings.HasPrefix(reply, "[[s "); {
				reply = local.Do(strings.Fields(line)...)
			}
		}()
	}
	nodetest.Await(t, "the remote reader's turn", func() bool {
		a.awaitWaiters(t, 2)
		producer.Want("xadd s * f v", "...")
		return b.databases.Engine.Stats()[9].Waiters == 0
	})
	remote.WantNext("[[s [[...")
}
