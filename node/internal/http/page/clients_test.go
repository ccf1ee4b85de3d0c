package page

import (
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/health/metrics"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication/dbnumber"
)

// twoDatabases is a store with keys in the databases 1 and 10.
type twoDatabases struct{}

func (twoDatabases) Expired() uint64 { return 0 }

func (twoDatabases) Databases() map[int]disk.Usage {
	return map[int]disk.Usage{1: {Keys: 1234, Expiring: 1200, Bytes: 5 << 20}, 10: {Keys: 77, Bytes: 1 << 20}}
}

func (s twoDatabases) Usage(prefix string) disk.Usage { return s.Databases()[dbnumber.Of(prefix)] }

func (twoDatabases) DatabaseOf(key string) int { return dbnumber.Of(key) }

func TestTheClientsPageShowsEachApplication(t *testing.T) {
	set, err := token.Parse([]byte("write the-token-of-the-shop name=shop db=1 max-size=4MiB\nwrite the-token-of-the-blog name=blog db=10\nmonitor the-token-of-prometheus\n"))
	if err != nil {
		t.Fatal(err)
	}
	node := threeMembers()
	node.LookupToken = set.Lookup
	node.Metrics.AddApplications(twoDatabases{}, set.Grants)
	node.Metrics.Applications.CountToken(set.Lookup("the-token-of-the-shop"), metrics.ProtocolRedis, metrics.Traffic{Requests: 54321, Errors: 17})
	node.Metrics.Applications.CountDatabase(1, metrics.Traffic{Requests: 43210, Errors: 16})
	node.RedisConnections = func(viewer token.Grant) (all []clientconn.RedisClient) {
		for range maxConnections + 1 {
			c := clientconn.RedisClient{User: "shop", Idle: 3 * time.Minute, LastCommand: "get"}
			c.IsBlocked = true
			c.Addr, c.Name, c.Library, c.Connected = "192.0.2.1:4000", "<b>worker</b>", "redis-py", time.Now()
			if viewer.Name != "blog" {
				all = append(all, c)
			}
		}
		return all
	}
	n := node.start(t)

	page := n.Request("GET", "/-/ui/clients", "", password("the-token-of-prometheus")...).Text
	expectText(t, page, ">shop</th>", ">blog</th>", ">201<", ">54,321<", "<em>17</em>", ">1,234<", "<em>full:</em> 5 MiB <small>of 4 MiB",
		"&lt;b&gt;worker", "redis-py", ">3 min<", "get <small>blocked", "Only the oldest 200")
	if got := strings.Count(page, "192.0.2.1:4000"); got != maxConnections {
		t.Errorf("got %d connections, want %d", got, maxConnections)
	}

	page = n.Request("GET", "/-/ui/databases", "", password("the-token-of-prometheus")...).Text
	expectText(t, page, ">Database 1</th>", ">43,210<", "<em>16</em>", ">1,200<")

	page = n.Request("GET", "/-/ui/clients", "", password("the-token-of-the-blog")...).Text
	expectText(t, page, ">blog</th>", ">77<", "No Redis client is connected")
	if strings.Contains(page, "shop") {
		t.Errorf("a scoped token sees another application: %s", page)
	}
}
