//go:build system

package upgrade

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

// counters has clients that never retry. They increment a key in each database, and write a plain key.
type counters struct {
	t     *testing.T
	count atomic.Int64 // of the increments of each key
}

var countedDatabases = []int{0, 9}

// start starts a client of n.
func (c *counters) start(n *cluster.Node) (stop func()) {
	return cluster.Repeat(10*time.Millisecond, func() {
		for _, database := range countedDatabases {
			if _, err := doRedis(n, database, "incr count"); err != nil {
				c.t.Errorf("database %d on %s: %v", database, n, err)
			}
		}
		if err := n.Put("count", "plain").Expect(http.StatusCreated); err != nil {
			c.t.Error(err)
		}
		c.count.Add(1)
	})
}

func (c *counters) awaitProgress() {
	target := c.count.Load() + 30
	cluster.Await(c.t, patience, "the clients continue", func() error {
		if got := c.count.Load(); got < target {
			return fmt.Errorf("got %d of %d increments", got, target)
		}
		return nil
	})
}

// As behind a load balancer, a node has clients only while it is ready.
func TestAClusterWithOnlyCreatedDatabasesChangesReleasesWithoutAFailedRequest(t *testing.T) {
	t.Parallel()
	old := buildPrevious(t)
	c := cluster.New(t, cluster.Options{Nodes: 3, Binary: old})
	c.Start()
	c.Await(patience, "the databases", func() error {
		_, err := c.Node(0).Exec(old, "db", "create", "0,9", "--atomic")
		return err
	})
	clients := &counters{t: t}
	stops := make([]func(), len(c.Nodes()))
	for i, n := range c.Nodes() {
		stops[i] = sync.OnceFunc(clients.start(n))
		defer func() { stops[i]() }()
	}
	for _, binary := range []string{cluster.Binary(t), old} {
		for i, n := range c.Nodes() {
			clients.awaitProgress()
			stops[i]()
			n.Stop()
			clients.awaitProgress()
			n.Binary = binary
			n.Start()
			c.Await(patience, "the node is ready", func() error { return n.Get("-/ready").Expect(http.StatusOK) })
			stops[i] = sync.OnceFunc(clients.start(n))
			c.AwaitMembers(patience)
		}
	}
	clients.awaitProgress()
	for _, stop := range stops {
		stop()
	}
	for _, database := range countedDatabases {
		if got, err := doRedis(c.Node(0), database, "get count"); got != fmt.Sprint(clients.count.Load()) {
			t.Errorf("database %d: got %q, %v after %d increments", database, got, err, clients.count.Load())
		}
	}
}

// doWithToken sends one command to the ordinary database of a protected cluster.
func doWithToken(t *testing.T, n *cluster.Node, token string, args ...string) (string, error) {
	_, config := n.Credentials()
	raw, err := tls.Dial("tcp", n.Addr(), config)
	cluster.Must(t, err)
	defer raw.Close()
	cluster.Must(t, raw.SetDeadline(time.Now().Add(patience)))
	conn := redis.NewConn(raw)
	for _, setup := range [][]string{{"auth", token}, {"select", fmt.Sprint(ordinaryDatabase)}} {
		if _, err := conn.Do(setup...); err != nil {
			return "", err
		}
	}
	reply, err := conn.Do(args...)
	return string(reply), err
}

func TestTheFirstCommandThatMayWriteConvertsAnOrdinaryDatabase(t *testing.T) {
	t.Parallel()
	old := buildOrdinary(t)
	c := cluster.New(t, cluster.Options{Nodes: 3, Binary: old, Protected: true})
	c.Start()
	first := c.Node(0)
	data := &dataset{t: t, binary: old, cluster: c}
	createToken := func(role string) string {
		return regexp.MustCompile(`snk_\S+`).FindString(data.run("token", "create", role+"-token", "--role", role))
	}
	reader := createToken("read")
	writer := createToken("write")
	data.mustRedis(ordinaryDatabase, "set session ann ex 100000")
	data.mustRedis(ordinaryDatabase, "rpush jobs a b")
	for _, binary := range buildSinceOrdinary(t) {
		for _, n := range c.Nodes() {
			n.Stop()
			n.Binary = binary
			n.Start()
			c.AwaitMembers(patience)
		}
	}
	c.AwaitConverged(patience)

	for _, n := range c.Nodes() {
		c.Await(patience, "the advice for a reader", func() error {
			got, err := doWithToken(t, n, reader, "get", "session")
			if err == nil {
				t.Fatalf("%s has returned %q to a token that cannot convert the database", n, got)
			}
			if strings.Contains(err.Error(), "snakes db create 5") {
				return nil
			}
			return err
		})
	}
	if got := first.MustSnakes(t, "db", "list", "-o", "json"); strings.Contains(got, "5") {
		t.Fatalf("a reader has started the conversion: %s", got)
	}

	// The first command waits for a short conversion.
	if got, err := doWithToken(t, first, writer, "get", "session"); got != "ann" {
		t.Fatalf("the first command returned %q, %v", got, err)
	}
	const describe = `return redis.call('get', 'session') .. math.ceil(redis.call('ttl', 'session') / 1000) ..
		table.concat(redis.call('lrange', 'jobs', 0, -1))`
	for _, n := range c.Nodes() {
		if got, err := doWithToken(t, n, reader, "eval_ro", describe, "0"); got != "ann100ab" {
			t.Errorf("%s: got %q, %v, want the session, its TTL and the jobs", n, got, err)
		}
	}
	if got := first.MustSnakes(t, "db", "check", "5"); !strings.Contains(got, "has 2 keys") {
		t.Errorf("got %s, want a database with 2 keys", got)
	}
}
