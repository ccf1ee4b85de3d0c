package contents

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
)

// CreateDatabase creates a database in a way that the previous release supports too,
// and returns an endpoint of n that selects it.
func CreateDatabase(t testing.TB, n *cluster.Node, database int) history.Endpoint {
	t.Helper()
	cluster.Await(t, time.Minute, "the database exists", func() error {
		return n.Do(http.MethodPut, fmt.Sprintf("/-/databases/%d?atomic=true", database), "").Expect(http.StatusOK)
	})
	e := EndpointOf(n)
	e.Redis.Database = database
	t.Cleanup(e.Redis.Close)
	return e
}
