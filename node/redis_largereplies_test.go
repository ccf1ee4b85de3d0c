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
)

// unserved starts an ERR reply that is not the client's fault, for a client without a library name.
const unserved = "-ERR AUTHORITATIVE reply not available: "

// largeBlock counts its runs, and returns the field that storeLargeField has stored.
var largeBlock = []string{"multi", "incr runs", "hget large f", "exec"}

func (c databaseClient) storeLargeField() string {
	value := strings.Repeat("x", 900_000)
	if got := c.do("hset", "large", "f", value); got != "1" {
		c.t.Fatal(got)
	}
	return value
}

// wantLarge is wantNext for replies that are too long to print.
func (c databaseClient) wantLarge(replies ...string) {
	c.t.Helper()
	for _, want := range replies {
		if got := c.next(); got != want {
			c.t.Fatalf("got %.200s, want %.20s", got, want)
		}
	}
}

func TestPipelinedRequestsDoNotShareTheReplyLimit(t *testing.T) {
	t.Parallel()
	const count = 90
	r := startRivals(t, head.Settings{})
	value := r.admin[0].storeLargeField()
	c := r.admin[r.compete()]
	c.send(slices.Repeat([]string{"hget large f"}, 2*count)...)
	c.wantLarge(slices.Repeat([]string{value}, 2*count)...)
	c.send(slices.Repeat(append(largeBlock, "publish c m"), count)...)
	for i := range count {
		c.wantLarge("OK", "QUEUED", "QUEUED", fmt.Sprintf("[%d %s]", i+1, value), "0")
	}
}

func TestAClientMaySendALongPipelineBeforeItReadsLargeReplies(t *testing.T) {
	t.Parallel()
	const count, fillers = 40, 400 // both directions exceed the buffers of the sockets
	n := run(t, Config{Memory: 8 << 30})
	n.createDatabase(t, head.Settings{})
	value := n.dialDatabase(t).storeLargeField()
	c := n.dialDatabase(t)
	filler := "hexists missing " + strings.Repeat("f", 50_000)
	c.send(append(slices.Repeat(largeBlock, count), slices.Repeat([]string{filler}, fillers)...)...)
	for i := range count {
		c.wantLarge("OK", "QUEUED", "QUEUED", fmt.Sprintf("[%d %s]", i+1, value))
	}
	c.wantLarge(slices.Repeat([]string{"0"}, fillers)...)
}

func TestAPipelineWaitsForItsReaderAndEndsWithItsToken(t *testing.T) {
	t.Parallel()
	const count = 24 // they fit into one read
	admin := "admin " + adminToken + "\n"
	n := runWithTokens(t, Config{}, admin+"write "+shopToken+"\n")
	n.createDatabase(t, head.Settings{})
	r := rivals{t: t, nodes: [2]*running{n.running}}
	observer, c := r.dial(0, adminToken), r.dial(0, shopToken)
	observer.storeLargeField()
	c.send(slices.Repeat([]string{"incr runs", "hmget large f f f"}, count)...)
	awaitTrue(t, "the first command", func() bool { return observer.do("exists", "runs") == "1" })
	cluster.Must(t, os.WriteFile(n.tokenFile, []byte(admin), 0o600))
	awaitTrue(t, "the revocation", func() bool { return n.tokenLookup()(shopToken).Role < token.Write })
	replies := 0
	for replies < 2*count && !strings.HasPrefix(c.next(), "-NOPERM") {
		replies++
	}
	if runs, _ := strconv.Atoi(observer.do("get", "runs")); runs > count/2 || runs != (replies+1)/2 {
		t.Errorf("got %d runs of %d and %d replies, want only the runs before the socket was full", runs, count, replies)
	}
}

// A reply that waited for memory would keep its value, so the newer value shows that the command has waited instead.
func TestALargeReplyAfterSmallOnesIsNotKeptWithoutMemory(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	n.createDatabase(t, head.Settings{})
	reader, writer := n.dialDatabase(t), n.dialDatabase(t)
	older, newer := strings.Repeat("o", 500_000), strings.Repeat("n", 500_000)
	memory := n.limits.Responses
	awaitTrue(t, "the value from after the wait", func() bool { // on a busy machine, the wait may time out
		writer.do("set", "large", older)
		reader.want("get missing", "nil")
		n.awaitFreeRequestMemory(t)
		cluster.Must(t, memory.Acquire(t.Context(), memory.Size()))
		before := n.databases.Engine.Stats()[9].Transactions
		reader.send("get large")
		awaitTrue(t, "the first run", func() bool { return n.databases.Engine.Stats()[9].Transactions > before })
		writer.do("set", "large", newer)
		memory.Release(memory.Size())
		return reader.next() == newer
	})
}

func TestAPipelineWithAWriteIsNotRepeatedForLackOfMemory(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	n.createDatabase(t, head.Settings{})
	c := n.dialDatabase(t)
	c.do("set", "large", strings.Repeat("v", 500_000))
	c.want("get missing", "nil")
	n.awaitFreeRequestMemory(t)
	memory := n.limits.Responses
	cluster.Must(t, memory.Acquire(t.Context(), memory.Size()))
	c.send("get large", "incr runs")
	c.wantNext("-...")
	increment := c.next()
	memory.Release(memory.Size())
	if runs := c.do("get", "runs"); strings.HasPrefix(increment, "-") != (runs == "nil") {
		t.Errorf("INCR replied %s, and the counter is %s", increment, runs)
	}
}
