package node

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/atomicdb"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/test/cluster"
)

// unserved starts an ERR reply that is not the client's fault, for a client without a library name.
const unserved = "-ERR AUTHORITATIVE reply not available: "

// largeBlock counts its runs, and returns the field that storeLargeField has stored.
var largeBlock = []string{"multi", "incr runs", "hget large f", "exec"}

func (c atomicClient) storeLargeField() string {
	value := strings.Repeat("x", 900_000)
	if got := c.do("hset", "large", "f", value); got != "1" {
		c.t.Fatal(got)
	}
	return value
}

// wantLarge is wantNext for replies that are too long to print.
func (c atomicClient) wantLarge(replies ...string) {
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
	r := startRivals(t, atomicdb.Settings{})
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
	n.createAtomic(t, atomicdb.Settings{})
	value := n.dialAtomic(t).storeLargeField()
	c := n.dialAtomic(t)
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
	n.createAtomic(t, atomicdb.Settings{})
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
