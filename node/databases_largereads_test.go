package node

import (
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestAnOversizedReplyFailsBeforeAnExclusiveRun(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Memory: nodetest.LargeNode})
	n.createDatabase(t, head.Settings{})
	c := n.DialDatabase(t)
	c.AddEntries("a", 70)
	// Maintenance commits too, and so does a read that takes seconds, but an exclusive run always does.
	nodetest.Await(t, "a failure without a commit", func() bool {
		before := n.databases.Engine.Stats()[9].Commits
		c.Retry("xrange a - +", nodetest.Unserved+"the reply would exceed ...")
		return n.databases.Engine.Stats()[9].Commits == before
	})
	reply := c.UntilServed(func() string { return c.Do("xreadgroup", "group", "g", "c", "streams", "a", ">") })
	if got := strings.Count(reply, "a-field"); got != 9 {
		t.Errorf("got %d entries, want 9: %.300s", got, reply)
	}
}
