package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
)

// addEntries appends entries of a megabyte to a stream that has the group g. Their only field is named after it.
func (c databaseClient) addEntries(stream string, count int) {
	c.want("xgroup create "+stream+" g 0 mkstream", "OK")
	for i := range count {
		id := fmt.Sprintf("%d-0", i+1)
		c.retry(fmt.Sprintf(`eval "return redis.call('xadd', '%s', '%s', '%[1]s-field', string.rep('v', 1e6))" 0`, stream, id), id)
	}
}

func TestStreamReadsReturnFewerEntriesOnlyAboveTheLimits(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Memory: smallNode}) // a transaction reads at most 20 MB
	n.createDatabase(t, head.Settings{})
	c := n.dialDatabase(t)
	c.addEntries("a", 24)
	c.addEntries("b", 2)
	for _, step := range []struct {
		command string
		a, b    int
	}{
		{"xread count 12 streams a b 0 0", 12, 2},
		{"xread streams a b 0 0", 9, 1},
		{"xread block 1000 streams a 0", 9, 0},
		{"xreadgroup group g c count 100 block 1000 streams a b > >", 9, 1},
		{"xreadgroup group g c streams a 0", 9, 0},
		{"xreadgroup group g c streams a >", 15, 0},
		{"xreadgroup group g c streams a 0", 9, 0},
	} {
		reply := c.untilServed(func() string { return c.do(strings.Fields(step.command)...) })
		if a, b := strings.Count(reply, "a-field"), strings.Count(reply, "b-field"); a != step.a || b != step.b {
			t.Errorf("%+v: got %d and %d entries: %.100s", step, a, b, reply)
		}
	}
	c.want("xpending a g", "[24 1-0 24-0 [[c 24]]]")
	c.retry("xrange a - +", "-TOOLARGE ...")
}

func TestAnOversizedReplyFailsBeforeAnExclusiveRun(t *testing.T) {
	t.Parallel()
	n := run(t, Config{Memory: largeNode})
	n.createDatabase(t, head.Settings{})
	c := n.dialDatabase(t)
	c.addEntries("a", 70)
	// Maintenance commits too, and so does a read that takes seconds, but an exclusive run always does.
	awaitTrue(t, "a failure without a commit", func() bool {
		before := n.databases.Engine.Stats()[9].Commits
		c.retry("xrange a - +", unserved+"the reply would exceed ...")
		return n.databases.Engine.Stats()[9].Commits == before
	})
	reply := c.untilServed(func() string { return c.do("xreadgroup", "group", "g", "c", "streams", "a", ">") })
	if got := strings.Count(reply, "a-field"); got != 9 {
		t.Errorf("got %d entries, want 9: %.300s", got, reply)
	}
}
