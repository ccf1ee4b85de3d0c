//go:build e2e

package test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

// startForSentinel starts three ready nodes, and returns the cluster and its master name.
func startForSentinel(t *testing.T) (*cluster.Cluster, string) {
	t.Helper()
	c := cluster.Start(t, 3)
	for _, n := range c.Nodes() {
		awaitReady(t, n, time.Minute)
	}
	members, err := c.Node(0).Members()
	must(t, err)
	return c, members.Cluster
}

// redisCommand sends one command on a new connection.
func redisCommand(address string, args ...string) (string, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(30 * time.Second)) // fails only if conn is closed, which Do reports
	reply, err := redis.NewConn(conn).Do(args...)
	return string(reply), err
}

// agreedMaster waits until the given nodes name the same master, and returns it.
func agreedMaster(c *cluster.Cluster, name string, nodes ...*cluster.Node) (master *cluster.Node) {
	c.Await(time.Minute, "the nodes name the same master", func() error {
		var named []string
		for _, n := range nodes {
			reply, err := redisCommand(n.Addr(), "sentinel", "get-master-addr-by-name", name)
			if err != nil {
				return fmt.Errorf("%s: %w", n, err)
			}
			named = append(named, strings.Join(strings.Fields(reply), ":"))
		}
		i := slices.IndexFunc(c.Nodes(), func(n *cluster.Node) bool { return n.Addr() == named[0] })
		if i < 0 || slices.Min(named) != slices.Max(named) {
			return fmt.Errorf("they name %q", named)
		}
		master = c.Node(i)
		return nil
	})
	return master
}

// incrementers are concurrent users of one go-redis client. Each increments its own counter.
type incrementers struct {
	t    *testing.T
	done [4]atomic.Int64 // successful increments
	// failed counts errors, and repeated the increments that were applied more than once.
	failed, repeated atomic.Int64
}

// startIncrementers starts them. They stop at the end of the test, which fails if an increment is lost.
func startIncrementers(t *testing.T, client *goredis.Client) *incrementers {
	users := &incrementers{t: t}
	var running sync.WaitGroup
	for i := range users.done {
		running.Go(func() { users.run(client, i) })
	}
	t.Cleanup(func() {
		running.Wait()
		_ = client.Close() // nothing uses it any more
	})
	users.awaitProgress()
	return users
}

func (u *incrementers) run(client *goredis.Client, i int) {
	var last, unknown int64
	for u.t.Context().Err() == nil {
		value, err := client.Incr(context.Background(), fmt.Sprint("counter", i)).Result()
		if err != nil {
			u.t.Logf("INCR: %v", err)
			u.failed.Add(1)
			unknown++
			time.Sleep(10 * time.Millisecond)
			continue
		}
		if value <= last {
			u.t.Errorf("INCR returned %d after %d", value, last)
		}
		u.repeated.Add(max(0, value-last-1-unknown))
		u.done[i].Add(1)
		last, unknown = value, 0
	}
}

// awaitProgress waits until each user has made several more increments.
func (u *incrementers) awaitProgress() {
	u.t.Helper()
	for i := range u.done {
		want := u.done[i].Load() + 5
		cluster.Await(u.t, time.Minute, "increments succeed", func() error {
			if got := u.done[i].Load(); got < want {
				return fmt.Errorf("user %d has made %d, want %d", i, got, want)
			}
			return nil
		})
	}
}

// wantNoneRepeated fails the test if an increment has been applied twice.
func (u *incrementers) wantNoneRepeated() {
	u.t.Helper()
	if repeated := u.repeated.Load(); repeated > 0 {
		u.t.Errorf("%d increments were applied twice", repeated)
	}
}

func TestSentinelClientSurvivesDrainRestartAndKill(t *testing.T) {
	t.Parallel()
	c, name := startForSentinel(t)
	var addresses []string
	for _, n := range c.Nodes() {
		addresses = append(addresses, n.Addr())
	}
	users := startIncrementers(t, goredis.NewFailoverClient(&goredis.FailoverOptions{
		MasterName: name, SentinelAddrs: addresses, DB: 1, ReadTimeout: 10 * time.Second,
	}))
	failOver := func(leave, comeBack func(*cluster.Node)) {
		t.Helper()
		master := agreedMaster(c, name, c.Nodes()...)
		leave(master)
		users.awaitProgress()
		if next := agreedMaster(c, name, others(c, master)...); next == master {
			t.Fatalf("%s is still the master", master)
		}
		comeBack(master)
		awaitReady(t, master, time.Minute)
		c.AwaitMembers(time.Minute)
		if agreedMaster(c, name, c.Nodes()...) == master {
			t.Fatalf("%s became the master again when it returned", master)
		}
	}
	post := func(path string) func(*cluster.Node) {
		return func(n *cluster.Node) { must(t, n.Do(http.MethodPost, path, "").Expect(http.StatusAccepted)) }
	}
	start := func(n *cluster.Node) { n.Start() }

	for range 3 {
		failOver(post("/-/drain"), post("/-/undrain"))
	}
	failOver((*cluster.Node).Stop, start)
	users.wantNoneRepeated()
	failOver((*cluster.Node).Kill, start) // the commands in flight may be repeated, but none is lost
}

func TestFrozenMasterIsReplacedAndAnnounced(t *testing.T) {
	t.Parallel()
	c, name := startForSentinel(t)
	master := agreedMaster(c, name, c.Nodes()...)
	rest := others(c, master)
	client := goredis.NewSentinelClient(&goredis.Options{Addr: rest[0].Addr()})
	defer client.Close()
	events := client.Subscribe(t.Context(), "+switch-master")
	defer events.Close()
	_, err := events.ReceiveTimeout(t.Context(), time.Minute)
	must(t, err)

	master.Freeze()
	event, err := events.ReceiveTimeout(t.Context(), time.Minute)
	must(t, err)
	next := agreedMaster(c, name, rest...)
	want := fmt.Sprint(name, " ", master.Host, " ", master.Port, " ", next.Host, " ", next.Port)
	if message, ok := event.(*goredis.Message); !ok || message.Payload != want {
		t.Errorf("got %v, want the message %q", event, want)
	}
	master.Thaw()
	awaitReady(t, master, time.Minute)
	if agreedMaster(c, name, c.Nodes()...) == master {
		t.Errorf("%s became the master again when it resumed", master)
	}
}

func TestNodeWithoutMajorityDisconnectsRedisClients(t *testing.T) {
	t.Parallel()
	c, name := startForSentinel(t)
	survivor := agreedMaster(c, name, c.Nodes()...)
	for _, n := range others(c, survivor) {
		n.Kill()
		c.AwaitState(time.Minute, "failed", n, survivor)
	}
	if reply, err := redisCommand(survivor.Addr(), "sentinel", "get-master-addr-by-name", name); !errors.Is(err, io.EOF) {
		t.Errorf("SENTINEL: got %q, %v; want a disconnect", reply, err)
	}
	conn, err := net.Dial("tcp", survivor.Addr())
	must(t, err)
	defer conn.Close()
	must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = conn.Write(redis.AppendCommand(nil, "incr", "a"))
	must(t, err)
	if reply, err := io.ReadAll(conn); err != nil || !strings.HasPrefix(string(reply), "-TRYAGAIN") {
		t.Errorf("INCR: got %q, %v; want TRYAGAIN and a disconnect", reply, err)
	}
}
