//go:build system

package upgrade

import (
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/contents"
)

// Coordinators of both releases compete for a plain key and one in a database, in every mixture of
// a rolling upgrade and a rolling downgrade. No increment may be lost or applied twice.
func TestConcurrentIncrementsCountOnceInMixedClusters(t *testing.T) {
	t.Parallel()
	incrementInMixedClusters(t, buildPrevious(t))
}

func incrementInMixedClusters(t *testing.T, old string) {
	current := cluster.Binary(t)
	c := cluster.New(t, cluster.Options{Nodes: 3, Binary: old})
	c.Start()
	contents.CreateDatabase(t, c.Node(0), 0)
	tallies := []*counter{newCounter("counter"), newCounter("0/counter")}
	for _, binary := range []string{current, old} {
		for _, n := range c.Nodes() {
			n.Stop()
			n.Binary = binary
			n.Start()
			c.AwaitMembers(patience)
			for _, tally := range tallies {
				var clients sync.WaitGroup
				for i := range 6 {
					clients.Go(func() { tally.increment(t, c.Node(i%3), 20) })
				}
				clients.Wait()
				tally.check(t, c)
			}
		}
	}
	c.AwaitConverged(patience)
}

// Frequent promises are durable only as a horizon, which the previous release must decode too.
func TestADowngradeKeepsThePromisesOfUpdates(t *testing.T) {
	t.Parallel()
	old := buildPrevious(t)
	for name, isCrash := range map[string]bool{"after a crash": true, "after a graceful stop": false} {
		t.Run(name, func(t *testing.T) {
			c := cluster.New(t, cluster.Options{Nodes: 1})
			c.Start()
			n, tally := c.Node(0), newCounter("counter")
			tally.increment(t, n, 100)
			if isCrash {
				n.Kill()
			} else {
				n.Stop()
			}
			n.Binary = old
			n.Start()
			c.AwaitMembers(patience)
			tally.increment(t, n, 10)
			tally.check(t, c)
			if strings.Contains(n.Log(), "journal of promises is") {
				t.Errorf("the previous release cannot read the promises:\n%s", n.Log())
			}
		})
	}
}

// counter records the responses to the increments of one key.
type counter struct {
	key string

	mu       sync.Mutex   // guards the fields below
	returned map[int]bool // values that increments returned
	unknown  int          // increments that failed and may have been applied
}

func newCounter(key string) *counter { return &counter{key: key, returned: make(map[int]bool)} }

// increment sends increments to the node until the given number has succeeded.
func (c *counter) increment(t *testing.T, n *cluster.Node, times int) {
	for began := time.Now(); times > 0; {
		response := n.Do(http.MethodPost, "/"+c.key+"?add=1", "")
		if time.Since(began) > patience {
			t.Errorf("%d increments left, last response: %s", times, response)
			return
		}
		value, err := strconv.Atoi(strings.TrimSpace(response.Body))
		c.mu.Lock()
		if err != nil {
			t.Log(response)
			c.unknown++
		} else {
			if c.returned[value] {
				t.Errorf("%s: an increment of %s returned %d a second time", n, c.key, value)
			}
			c.returned[value] = true
			times--
		}
		c.mu.Unlock()
	}
}

// check compares the value on each node with the replies. No client may be running.
func (c *counter) check(t *testing.T, nodes *cluster.Cluster) {
	t.Helper()
	for _, n := range nodes.Nodes() {
		response := n.Get(c.key + "?r=all")
		cluster.Must(t, response.Expect(http.StatusOK))
		value, err := strconv.Atoi(response.Body)
		if least := len(c.returned); err != nil || value < least || value > least+c.unknown {
			t.Fatalf("%s: the counter is %q after %d acknowledged and %d failed increments", n, response.Body, least, c.unknown)
		}
	}
}
