//go:build system

package upgrade

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/cluster"
)

// Coordinators of both releases compete for one key in every mixture of a rolling upgrade and a
// rolling downgrade. No increment may be lost or applied twice.
func TestConcurrentIncrementsCountOnceInMixedClusters(t *testing.T) {
	t.Parallel()
	incrementInMixedClusters(t, buildPrevious(t))
}

func incrementInMixedClusters(t *testing.T, old string) {
	current := cluster.Binary(t)
	c := cluster.New(t, cluster.Options{Nodes: 3, Binary: old})
	c.Start()
	tally := counter{returned: make(map[int]bool)}
	for _, binary := range []string{current, old} {
		for _, n := range c.Nodes() {
			n.Stop()
			n.Binary = binary
			n.Start()
			c.AwaitMembers(patience)
			var clients sync.WaitGroup
			for i := range 6 {
				clients.Go(func() { tally.increment(t, c.Node(i%3), 20) })
			}
			clients.Wait()
			tally.check(t, c)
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
			n, tally := c.Node(0), counter{returned: make(map[int]bool)}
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

// counter records the replies to INCR commands for one key.
type counter struct {
	mu       sync.Mutex   // guards the fields below
	returned map[int]bool // values that INCR returned
	unknown  int          // commands that failed and may have been applied
}

// increment sends INCR to the node until it has succeeded the given number of times.
func (c *counter) increment(t *testing.T, n *cluster.Node, times int) {
	conn, err := net.Dial("tcp", n.Addr())
	if err != nil {
		t.Error(err)
		return
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(patience)) // fails only if conn is closed, which the read reports
	replies := bufio.NewScanner(conn)
	for times > 0 {
		if _, err := fmt.Fprint(conn, "*2\r\n$4\r\nINCR\r\n$7\r\ncounter\r\n"); err != nil || !replies.Scan() {
			t.Errorf("%s: %d increments left, last reply %q: %v, %v", n, times, replies.Text(), err, replies.Err())
			return
		}
		value, err := strconv.Atoi(strings.TrimPrefix(replies.Text(), ":"))
		c.mu.Lock()
		if err != nil {
			t.Logf("%s: %s", n, replies.Text())
			c.unknown++
		} else {
			if c.returned[value] {
				t.Errorf("%s: INCR returned %d a second time", n, value)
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
		response := n.Get("counter?r=all")
		cluster.Must(t, response.Expect(http.StatusOK))
		value, err := strconv.Atoi(response.Body)
		if least := len(c.returned); err != nil || value < least || value > least+c.unknown {
			t.Fatalf("%s: the counter is %q after %d acknowledged and %d failed increments", n, response.Body, least, c.unknown)
		}
	}
}
