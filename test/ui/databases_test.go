//go:build e2e

package ui

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

func createDatabases(t *testing.T, n *cluster.Node, numbers ...int) {
	t.Helper()
	for _, number := range numbers {
		must(t, n.Retry(http.MethodPut, fmt.Sprintf("/-/databases/%d?atomic=true", number), "").Expect(http.StatusOK))
	}
}

// storeExampleQueues creates the databases 8 to 15. Database 9 gets a backlog of jobs, and a stream with
// consumer groups.
func storeExampleQueues(t *testing.T, n *cluster.Node) {
	createDatabases(t, n, 8, 9, 10, 11, 12, 13, 14, 15)
	do := dialRedis(t, n)
	do("SELECT", "9")
	for batch := range 12 {
		mail, retry := []string{"RPUSH", "queue:mail"}, []string{"ZADD", "retry"}
		for i := range 400 + batch {
			mail = append(mail, fmt.Sprintf(`{"class":"OrderMailer","args":[%d],"retry":true}`, 1000*batch+i))
		}
		for i := range 20 {
			retry = append(retry, fmt.Sprint(i), fmt.Sprintf(`{"class":"Invoice","args":[%d]}`, 1000*batch+i))
		}
		do(mail...)
		do(retry...)
	}
	do("EVAL", `for i = 1, 140 do redis.call('xadd', KEYS[1], (1767000000000 + i * 1731) .. '-0',
		'order', 18000 + i, 'status', 'paid') end return 'OK'`, "1", "orders")
	do("EVAL", `redis.call('xgroup', 'create', KEYS[1], 'billing', 0)
		redis.call('xgroup', 'create', KEYS[1], '<b>shipping</b>', '$')
		redis.call('xreadgroup', 'group', 'billing', 'worker-1', 'count', 7, 'streams', KEYS[1], '>')
		return 'OK'`, "1", "orders")
}

func TestAQueueIsOneClickFromTheListOfDatabases(t *testing.T) {
	c := startAny(t, 1)
	n := c.Node(0)
	storeExampleQueues(t, n)
	createDatabases(t, n, 0)
	do := dialRedis(t, n)
	do("SET", "greeting", "hello")
	do("EVAL", "redis.pcall('geoadd', 'k', 1, 1, 'm') return 'OK'", "0")
	c.Await(time.Minute, "the stream to be listed", func() error { return says(n, "/-/ui/databases", "140 entries") })
	for _, l := range []look{{width: 1400}, {width: 320, dark: true}} {
		page := open(t, n, "/-/ui/", l)
		page.await("#verdict table", "EVAL", "UNSUPPORTED")
		page.examine("rejections")
		page.follow("Databases")
		page.await("#databases", "Database 0", "Database 9", "ready", "4,866 elements", "8, 10-15")
		page.examine("databases")
		page.follow("queue:mail")
		page.await("#view", "OrderMailer")
		page.visit(n, "/-/ui/value?key=9/orders")
		page.await("main", "billing", "<b>shipping</b>", "133")
		page.examine("stream")
	}
}

func TestNumberedKeysArePlainUntilTheirDatabaseExists(t *testing.T) {
	n := startAny(t, 1).Node(0)
	must(t, n.Put("2024/report", "text").Expect(201))
	page := open(t, n, "/-/ui/databases", look{width: 1400})
	page.await("#databases", "Plain keys")
	if says(n, "/-/ui/databases", "Database 2024") == nil {
		t.Error("the page lists a database that does not exist")
	}
	createDatabases(t, n, 2024)
	page.visit(n, "/-/ui/databases")
	page.await("#databases", "Database 2024")
}
