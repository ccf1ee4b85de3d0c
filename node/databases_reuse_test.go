package node

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/sleep"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// reuseClient sends pipelines in which every reply identifies its command.
type reuseClient struct {
	rivals         *rivals
	node           int
	name           string
	mayBlock       bool
	served, failed atomic.Int64 // count replies
}

// pipeline returns commands and their replies.
func (u *reuseClient) pipeline(round int) (commands, replies []string) {
	add := func(reply, format string, args ...any) {
		commands = append(commands, fmt.Sprintf(format, args...))
		replies = append(replies, reply)
	}
	for i := range 1 + round%7 {
		id := fmt.Sprint(u.name, ":", round, ":", i)
		add("OK", "set %s %s", u.name, id)
		add(id, "get %s", u.name)
		add(id, `eval "return ARGV[1]" 0 %s`, id)
		add("-WRONGTYPE ...", "lpush %s x", u.name)
		if u.mayBlock {
			add("1", "rpush list:%s %s", id, id)
			add(fmt.Sprintf("[list:%s %s]", id, id), "blpop list:%s 1", id)
			add("nil", "blpop empty:%s 0.001", u.name)
		}
	}
	return commands, replies
}

// run sends pipelines until stop is closed. It abandons every fifth one, on a connection of its own.
func (u *reuseClient) run(t *testing.T, stop chan struct{}) {
	c := u.rivals.dial(u.node, nodetest.AdminToken)
	for round := 0; !sleep.IsClosed(stop) && !t.Failed(); round++ {
		commands, replies := u.pipeline(round)
		if round%5 == 4 {
			abandoned, _ := (&reuseClient{name: "abandoned:" + u.name}).pipeline(round)
			other := u.rivals.dial(u.node, nodetest.AdminToken)
			other.Send(append(abandoned, "blpop empty 0")...)
			_ = other.Close()
		}
		c.Send(commands...)
		for i, want := range replies {
			got := c.Next()
			if nodetest.MatchesReply(got, want) {
				u.served.Add(1)
				continue
			}
			if got != "closed" && !strings.HasPrefix(got, "-") {
				t.Errorf("%s: got %s, want %s", commands[i], got, want)
			}
			// After a failure, the later replies of the pipeline are not predictable.
			u.failed.Add(1)
			_ = c.Close()
			c = u.rivals.dial(u.node, nodetest.AdminToken)
			break
		}
	}
}

// Connections reuse their calls and transactions. With the race detector, this test also finds any late use of those.
func TestPipelinesKeepTheirRepliesThroughTimeoutsAndDisconnects(t *testing.T) {
	t.Parallel()
	r := startRivals(t, head.Settings{})
	start := func(node int) (clients []*reuseClient, stop func()) {
		var running sync.WaitGroup
		stopped := make(chan struct{})
		for i := range 3 {
			u := &reuseClient{rivals: r, node: node, name: fmt.Sprintf("client%d.%d", node, i), mayBlock: i > 0}
			clients = append(clients, u)
			running.Go(func() { u.run(t, stopped) })
		}
		stop = sync.OnceFunc(func() {
			close(stopped)
			running.Wait()
		})
		return clients, stop
	}
	first, stopFirst := start(0)
	defer stopFirst()
	second, stopSecond := start(1)
	defer stopSecond()
	awaitMore := func(what string, counter *atomic.Int64, count int64) {
		want := counter.Load() + count
		nodetest.Await(t, what, func() bool { return counter.Load() >= want || t.Failed() })
	}
	nodetest.Await(t, "forwarded commands", func() bool { return r.forwarded(0)+r.forwarded(1) > 50 || t.Failed() })

	failedBefore := first[0].failed.Load()
	stall := sync.OnceFunc(func() { time.Sleep(replication.RequestTimeout) })   // the queued requests time out meanwhile
	_ = r.nodes[0].databases.Engine.Do(t.Context(), 9, func(*engine.Tx) error { // its own outcome does not matter
		stall()
		return nil
	})
	nodetest.Await(t, "a timeout", func() bool { return first[0].failed.Load() > failedBefore || t.Failed() })
	awaitMore("replies of the first node", &first[0].served, 100)
	awaitMore("replies of the second node", &second[0].served, 100)

	stopSecond()
	r.nodes[1].End()
	awaitMore("failures without a majority", &first[0].failed, 3)
}
