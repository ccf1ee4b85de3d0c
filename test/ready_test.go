//go:build e2e

package test

import (
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/protocol7/snakes/test/support/cluster"
)

var readyRounds = flag.Int("ready-rounds", 3, "how often nodes with data join a cluster and are lost when they say that they are ready")

// Load balancers, rolling restarts and operators rely on "ready" to mean that this machine may be
// lost like any other.
//
// The rounds differ in their data, and in whether one or two nodes join. To run twenty:
//
//	go test -tags e2e ./test -run TestANodeThatIsReadyHasNothingAlone -ready-rounds 20
func TestANodeThatIsReadyHasNothingAlone(t *testing.T) {
	t.Parallel()
	// The number of amounts is odd, so that each is tested with one node and with two.
	amounts := []struct{ keys, size int }{{2000, 20}, {40, 64 << 10}, {1, 20}}
	for round := range *readyRounds {
		amount := amounts[round%len(amounts)]
		alone, keys, size := 1+round%2, amount.keys*(1+round/len(amounts)), amount.size
		t.Run(fmt.Sprintf("%d with %d values of %d bytes", alone, keys, size), func(t *testing.T) {
			c := cluster.New(t, cluster.Options{Nodes: 3 + alone})
			members, founders := c.Nodes()[:3], c.Nodes()[3:]
			value := func(n *cluster.Node, i int) (key, value string) {
				return fmt.Sprintf("%sx%d", n, i), strings.Repeat(fmt.Sprint(i%10), size)
			}
			for _, n := range founders {
				n.Start()
				awaitReady(t, n, time.Minute)
				must(t, eachAtOnce(keys, func(i int) error { key, value := value(n, i); return n.Put(key, value).Expect(201) }))
				n.Stop()
			}
			c.Node(0).Start()
			c.Node(1).Start("--join", c.Node(0).Addr())
			c.Node(2).Start("--join", c.Node(0).Addr())
			c.AwaitMembers(time.Minute)

			for _, n := range founders {
				n.Start("--join", c.Node(0).Addr())
			}
			loseWhenReady(t, founders)
			must(t, eachAtOnce(keys*len(founders), func(i int) error {
				key, value := value(founders[i%len(founders)], i/len(founders))
				return members[i%3].Get(key).Expect(200, value)
			}))
		})
	}
}

// loseWhenReady kills each node as soon as it reports ready, and removes its data.
func loseWhenReady(t *testing.T, nodes []*cluster.Node) {
	t.Helper()
	cluster.Await(t, time.Minute, "all to be ready", func() error {
		var waiting []error
		for _, n := range nodes {
			if !n.Running() {
				continue
			}
			if err := n.Do(http.MethodGet, "/-/ready", "").Expect(200); err != nil {
				waiting = append(waiting, err)
				continue
			}
			n.Kill()
			n.Wipe()
		}
		return errors.Join(waiting...)
	})
}

// eachAtOnce calls do with each number below count, several at a time, and returns the first error.
func eachAtOnce(count int, do func(i int) error) error {
	var calls errgroup.Group
	calls.SetLimit(8)
	for i := range count {
		calls.Go(func() error { return do(i) })
	}
	return calls.Wait()
}

// A machine that lost its disk is back at its address before gossip has noticed that it was gone.
func TestAWipedNodeIsReadySoon(t *testing.T) {
	c := cluster.Start(t, 3)
	wiped := c.Node(2)
	must(t, c.Node(0).Put("foo", "bar").Expect(201))
	id := idOf(t, wiped)
	wiped.Kill()
	wiped.Wipe()
	wiped.Start("--join", c.Node(0).Addr())
	// This takes 2 s on an idle machine. Waiting for gossip to detect the failure, and then for the
	// promises of the lost disk to expire, would take at least 10 s.
	if took := awaitReady(t, wiped, time.Minute); took > 8*time.Second {
		t.Errorf("ready after %v, want 8s at most", took)
	}
	must(t, wiped.Get("foo").Expect(200, "bar"))
	c.AwaitMembers(time.Minute)
	if idOf(t, wiped) == id {
		t.Errorf("it has the id of the node whose data is lost")
	}
}

// The second member counts for writes, but it cannot catch up before the third one is back.
func TestANodeWithoutAMajorityForReadsIsNotReady(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	healthy, behind, down := c.Node(0), c.Node(1), c.Node(2)
	must(t, healthy.Put("foo", "bar").Expect(201))
	down.Stop()
	behind.Stop()
	must(t, os.Remove(filepath.Join(behind.Data, "state", "synced"))) // as after damage to its journal
	behind.Start()
	c.Await(time.Minute, "the failed check", func() error {
		if r := healthy.Do("GET", "/-/ready", ""); r.Status != 503 || !strings.Contains(r.Body, "[-] default read level") {
			return fmt.Errorf("got %d %s", r.Status, r.Body)
		}
		return nil
	})
	must(t, healthy.Get("foo").Expect(503))
	must(t, healthy.Do("GET", "/-/healthy", "").Expect(200))

	down.Start()
	for _, n := range c.Nodes() {
		awaitReady(t, n, time.Minute)
		must(t, n.Get("foo").Expect(200, "bar"))
	}
}

func TestRestartsCanRelyOnReadiness(t *testing.T) {
	t.Parallel()
	for name, args := range map[string][]string{"default": nil, "fixed size": {"--cluster-size", "3"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Nodes: 3, Args: args})
			c.Start()
			must(t, c.Node(0).Retry("PUT", "/foo", "bar").Expect(201))
			for _, n := range c.Nodes() {
				n.Stop()
			}
			for _, n := range c.Nodes() {
				n.Start()
			}
			for _, n := range c.Nodes() {
				awaitReady(t, n, time.Minute)
				must(t, n.Get("foo").Expect(200, "bar"))
			}
			for _, n := range slices.Repeat(c.Nodes(), 2) { // each stops as soon as the previous one is ready
				n.Stop()
				for _, other := range c.Running() {
					must(t, other.Do("GET", "/-/ready", "").Expect(200))
					must(t, other.Get("foo").Expect(200, "bar"))
				}
				n.Start()
				awaitReady(t, n, time.Minute)
			}
		})
	}
}
