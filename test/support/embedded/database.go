package embedded

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// RunWithDatabase9 returns a single node with database 9.
func RunWithDatabase9(t *testing.T) *Node {
	r := Run(t, node.Config{})
	r.CreateDatabase(t)
	return r
}

// CreateDatabase creates database 9.
func (n *Node) CreateDatabase(t testing.TB) {
	t.Helper()
	n.createDatabase(t, client.RedeliverJobs)
}

// CreateRedeliveringDatabase creates database 9 with redelivery of all pops.
func (n *Node) CreateRedeliveringDatabase(t testing.TB) {
	t.Helper()
	n.createDatabase(t, client.RedeliverAll)
}

func (n *Node) createDatabase(t testing.TB, redelivery string) {
	t.Helper()
	nodetest.Await(t, "a ready node", func() bool { return n.IsReady(t) })
	// On a busy machine, a member can miss a deadline. The request is idempotent.
	n.AwaitStatus(t, nodetest.AdminToken, "PUT /-/databases/9?redelivery="+redelivery, http.StatusOK)
}

// Block sends a blocking command to database 9 on a new connection, and waits until it has found nothing.
func (n *Node) Block(t testing.TB, line string) nodetest.DatabaseClient {
	t.Helper()
	c := n.DialDatabase(t)
	before := n.countWaiters(t)
	c.Send(line)
	n.AwaitWaiters(t, before+1)
	n.DialDatabase(t).Want("exists nothing", "0")
	return c
}

// AwaitWaiters waits until that many clients of this node are blocked in database 9.
func (n *Node) AwaitWaiters(t testing.TB, want int64) {
	t.Helper()
	nodetest.Await(t, fmt.Sprint(want, " waiters"), func() bool { return n.countWaiters(t) == want })
}

// countWaiters returns 0 until the node has a metric for database 9.
func (n *Node) countWaiters(t testing.TB) (count int64) {
	t.Helper()
	metrics := n.AskAs(t, nodetest.AdminToken, http.MethodGet, "/-/metrics", "")
	if _, rest, found := strings.Cut(metrics, `snakes_atomic_blocked_clients{db="9"} `); found {
		_, err := fmt.Sscan(rest, &count)
		cluster.Must(t, err)
	}
	return count
}

// AwaitHolds waits until database 9 has that many pops whose replies are not known to be delivered.
func (n *Node) AwaitHolds(t testing.TB, want int) {
	t.Helper()
	c := n.AdminClient(t)
	nodetest.Await(t, fmt.Sprint(want, " holds"), func() bool {
		all, _ := c.Databases(t.Context()) // empty after an error
		return slices.ContainsFunc(all, func(d client.Database) bool { return d.Number == 9 && d.Held == want })
	})
}
