package scale

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/membertest"
)

// crowdResult holds the measurements of one crowd.
type crowdResult struct {
	members int
	// seen is the time from the start until all members saw all, and counted the time until all
	// counted everywhere; 0 if they were not to count.
	seen, counted time.Duration
	// joining is the traffic until all members saw each other, and idle is the traffic during the
	// quiet period of length watched.
	joining, idle sums
	watched       time.Duration
	// goneFirst and goneLast are the times from the death of a member until the first and the last
	// other member detected it. wrongly counts the live members that were ever falsely detected as
	// dead, and lost counts the packets that were dropped by a full queue.
	goneFirst, goneLast time.Duration
	wrongly             int
	lost                uint64
	took                time.Duration // on the clock of this machine
}

// sums counts the traffic: packets and streams of gossip, and messages of package membership.
type sums struct{ packets, packetBytes, streams, streamBytes, messages, messageBytes uint64 }

func sumsOf(n *membertest.Network) sums {
	return sums{
		n.Packets.Count.Load(), n.Packets.Bytes.Load(), n.Streams.Count.Load(), n.Streams.Bytes.Load(),
		n.Messages.Count.Load(), n.Messages.Bytes.Load(),
	}
}

func (s sums) subtract(t sums) sums {
	return sums{
		s.packets - t.packets, s.packetBytes - t.packetBytes, s.streams - t.streams, s.streamBytes - t.streamBytes,
		s.messages - t.messages, s.messageBytes - t.messageBytes,
	}
}

const crowdText = `
This runs only the membership protocol, without keys, disks or HTTP, on a simulated network and clock. The times
therefore exclude CPU time. The one-way network delay is %v to %v. All members start together and join the first one.

`

// String returns the results as Markdown.
func (g *crowdResult) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, crowdText, membertest.MinDelay, membertest.MaxDelay)
	rate := func(s sums, over time.Duration) string {
		each := func(n uint64) float64 { return float64(n) / float64(g.members) / over.Seconds() }
		return fmt.Sprintf("%.1f packets (%.0f B), %.2f streams (%.0f B), %.2f messages (%.0f B)",
			each(s.packets), each(s.packetBytes),
			each(s.streams), each(s.streamBytes),
			each(s.messages), each(s.messageBytes))
	}
	b.WriteString("| | |\n|---|---|\n")
	fmt.Fprintf(&b, "| from the start to full discovery | %s |\n", formatSeconds(g.seen))
	if g.counted > 0 {
		fmt.Fprintf(&b, "| until all nodes are members | %s |\n", formatSeconds(g.counted))
	}
	fmt.Fprintf(&b, "| sent during discovery, per member per second | %s |\n", rate(g.joining, g.seen))
	fmt.Fprintf(&b, "| sent while idle, per member per second | %s |\n", rate(g.idle, g.watched))
	fmt.Fprintf(&b, "| partitioned member detected by the first node, by all nodes | %s, %s |\n",
		formatSeconds(g.goneFirst), formatSeconds(g.goneLast))
	fmt.Fprintf(&b, "| live members wrongly marked suspect or failed | %d |\n", g.wrongly)
	fmt.Fprintf(&b, "| packets that found a full queue | %d |\n", g.lost)
	fmt.Fprintf(&b, "| wall-clock time | %s |\n", formatSeconds(g.took))
	return b.String()
}

// simulateCrowd starts members, measures them while they are idle, kills one, and stops the rest.
// With counting, all are promoted to members. Otherwise all but the first stay learners, as if they
// never caught up. Each step may take up to limit of simulated time.
func simulateCrowd(t *testing.T, members int, counting bool, idle, limit time.Duration) *crowdResult {
	g := &crowdResult{members: members, watched: idle}
	began := time.Now()
	membertest.Simulate(t, func(t *testing.T) {
		c := newCrowd(counting)
		defer c.close()
		start := time.Now()
		for range members {
			if err := c.add(); err != nil {
				t.Fatal(err)
			}
		}
		g.seen = g.await(t, c, limit, "full discovery", func() int {
			seen, _ := c.countSeeing(members)
			return seen
		})
		g.joining = sumsOf(c.net)
		if counting {
			g.await(t, c, limit, "promotion of all nodes", func() int {
				_, counted := c.countSeeing(members)
				return counted
			})
			g.counted = time.Since(start)
		}
		g.settle(c, 10*time.Second) // gossip about the start continues for a while
		before := sumsOf(c.net)
		g.settle(c, idle)
		g.idle = sumsOf(c.net).subtract(before)

		victim := c.members[len(c.members)-1]
		c.members = c.members[:len(c.members)-1]
		delete(c.living, victim.Config.ID)
		start = time.Now()
		victim.Kill()
		g.await(t, c, limit, "detection of the killed member", func() int {
			count := c.countWithout(victim.Config.ID)
			if count > 0 && g.goneFirst == 0 {
				g.goneFirst = time.Since(start)
			}
			return count
		})
		g.goneLast = time.Since(start)
		g.lost = c.net.Dropped.Load()
	})
	g.took = time.Since(began)
	return g
}

// await waits until count returns the number of members, and returns how long that took.
func (g *crowdResult) await(t *testing.T, c *crowd, limit time.Duration, what string, count func() int) time.Duration {
	t.Helper()
	began := time.Now()
	for {
		n := count()
		if n == len(c.members) {
			return time.Since(began)
		}
		if time.Since(began) > limit {
			t.Fatalf("timed out waiting for %s after %v: %d of %d members", what, limit, n, len(c.members))
		}
		g.settle(c, 50*time.Millisecond)
	}
}

// settle advances the clock by d and records false failure detections.
func (g *crowdResult) settle(c *crowd, d time.Duration) {
	for range int(math.Ceil(float64(d) / float64(50*time.Millisecond))) {
		time.Sleep(50 * time.Millisecond)
		c.recordWronged()
	}
	g.wrongly = len(c.wronged)
}
