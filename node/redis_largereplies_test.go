package node

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestPipelinedRequestsDoNotShareTheReplyLimit(t *testing.T) {
	t.Parallel()
	const count = 90
	r := startRivals(t, head.Settings{})
	value := r.admin[0].StoreLargeField()
	c := r.admin[r.compete()]
	c.Send(slices.Repeat([]string{"hget large f"}, 2*count)...)
	c.WantLarge(slices.Repeat([]string{value}, 2*count)...)
	c.Send(slices.Repeat(append(nodetest.LargeBlock, "publish c m"), count)...)
	for i := range count {
		c.WantLarge("OK", "QUEUED", "QUEUED", fmt.Sprintf("[%d %s]", i+1, value), "0")
	}
}

func TestAPipelineWaitsForItsReaderAndEndsWithItsToken(t *testing.T) {
	t.Parallel()
	const count = 24 // they fit into one read
	admin := "admin " + nodetest.AdminToken + "\n"
	n := runWithTokens(t, Config{}, admin+"write "+nodetest.ShopToken+"\n")
	n.createDatabase(t, head.Settings{})
	r := rivals{t: t, nodes: [2]*running{n.running}}
	observer, c := r.dial(0, nodetest.AdminToken), r.dial(0, nodetest.ShopToken)
	observer.StoreLargeField()
	c.Send(slices.Repeat([]string{"incr runs", "hmget large f f f"}, count)...)
	nodetest.Await(t, "the first command", func() bool { return observer.Do("exists", "runs") == "1" })
	cluster.Must(t, os.WriteFile(n.tokenFile, []byte(admin), 0o600))
	nodetest.Await(t, "the revocation", func() bool { return n.tokenLookup()(nodetest.ShopToken).Role < token.Write })
	replies := 0
	for replies < 2*count && !strings.HasPrefix(c.Next(), "-NOPERM") {
		replies++
	}
	if runs, _ := strconv.Atoi(observer.Do("get", "runs")); runs > count/2 || runs != (replies+1)/2 {
		t.Errorf("got %d runs of %d and %d replies, want only the runs before the socket was full", runs, count, replies)
	}
}

// A reply that waited for memory would keep its value, so the newer value shows that the command has waited instead.
func TestALargeReplyAfterSmallOnesIsNotKeptWithoutMemory(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	n.createDatabase(t, head.Settings{})
	reader, writer := n.DialDatabase(t), n.DialDatabase(t)
	older, newer := strings.Repeat("o", 500_000), strings.Repeat("n", 500_000)
	memory := n.limits.Responses
	nodetest.Await(t, "the value from after the wait", func() bool { // on a busy machine, the wait may time out
		writer.Do("set", "large", older)
		reader.Want("get missing", "nil")
		n.awaitFreeRequestMemory(t)
		cluster.Must(t, memory.Acquire(t.Context(), memory.Size()))
		before := n.databases.Engine.Stats()[9].Transactions
		reader.Send("get large")
		nodetest.Await(t, "the first run", func() bool { return n.databases.Engine.Stats()[9].Transactions > before })
		writer.Do("set", "large", newer)
		memory.Release(memory.Size())
		return reader.Next() == newer
	})
}

func TestAPipelineWithAWriteIsNotRepeatedForLackOfMemory(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabase(t)
	c.Do("set", "large", strings.Repeat("v", 500_000))
	c.Want("get missing", "nil")
	n.awaitFreeRequestMemory(t)
	memory := n.limits.Responses
	cluster.Must(t, memory.Acquire(t.Context(), memory.Size()))
	c.Send("get large", "incr runs")
	c.WantNext("-...")
	increment := c.Next()
	memory.Release(memory.Size())
	if runs := c.Do("get", "runs"); strings.HasPrefix(increment, "-") != (runs == "nil") {
		t.Errorf("INCR replied %s, and the counter is %s", increment, runs)
	}
}
