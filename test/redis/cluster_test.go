//go:build e2e

package redis

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

// "Log everyone out" must not miss the active users.
func TestFlushDeletesKeysThatAreRenewedMeanwhile(t *testing.T) {
	t.Parallel()
	const sessions, active, visits = 1000, 10, 1_000_000_000
	nodes := cluster.Start(t, 3)
	admin := connectTo(t, nodes.Node(0))
	mset := []string{"mset", "visits", strconv.Itoa(visits)}
	for i := range sessions {
		mset = append(mset, fmt.Sprintf("session:%04d", i), "user")
	}
	for i := 1; i < len(mset); i += 200 {
		doOrRetry(t, admin, append([]string{"mset"}, mset[i:min(i+200, len(mset))]...)...)
	}

	var flushed atomic.Bool
	var started, users sync.WaitGroup
	for _, n := range nodes.Nodes() {
		user := connectTo(t, n)
		started.Add(1)
		users.Go(func() {
			for i := 0; !flushed.Load(); i++ { // a renewal that fails is not what is tested
				_, _ = user.Do("expire", fmt.Sprintf("session:%04d", sessions-1-i%active), "3600")
				_, _ = user.Do("incr", "visits")
				if i == 0 {
					started.Done()
				}
			}
		})
	}
	stop := func() { flushed.Store(true); users.Wait() }
	defer stop()
	started.Wait()
	doOrRetry(t, admin, "flushdb")
	stop()

	if left := doOrRetry(t, admin, "keys", "session:*"); left != "" {
		t.Errorf("these sessions survived: %s", left)
	}
	if count, _ := strconv.Atoi(doOrRetry(t, admin, "get", "visits")); count >= visits {
		t.Errorf("the counter survived with the value %d", count)
	}
}

func TestOperatorLearnsOfRejectedCommands(t *testing.T) {
	t.Parallel()
	n := cluster.Start(t, 1).Node(0)
	application := connectTo(t, n)
	for range 3 {
		if _, err := application.Do("geoadd", "places", "13", "52", "a"); !strings.HasPrefix(fmt.Sprint(err), "UNSUPPORTED") {
			t.Fatalf("got %v, want UNSUPPORTED", err)
		}
	}
	address := application.LocalAddr().String()
	status, err := n.Snakes(t, "status")
	if err != nil || !strings.Contains(status, "GEOADD") || !strings.Contains(status, address) {
		t.Errorf("want a successful status that names GEOADD and %s, got %v:\n%s", address, err, status)
	}
	if log := n.Log(); strings.Count(log, "redis command rejected") != 1 || !strings.Contains(log, address) {
		t.Errorf("want one warning that names %s, got\n%s", address, log)
	}
}

// Connection pools connect before they have a command to send.
func TestSilentConnectionStaysOpen(t *testing.T) {
	t.Parallel()
	pooled := connectTo(t, cluster.Start(t, 1).Node(0))
	time.Sleep(12 * time.Second) // longer than the timeout for HTTP request headers
	if got := doOrRetry(t, pooled, "echo", "hello"); got != "hello" {
		t.Errorf("got %q, want hello", got)
	}
}

// Every script reads and then writes a counter, which loses increments unless it is atomic. Every third
// script also writes a second key.
func TestScriptsThroughAllNodesAreAtomic(t *testing.T) {
	t.Parallel()
	const script = `local n = (redis.call('get', ARGV[1]) or 0) + 1
		redis.call('set', ARGV[1], n)
		if n % 3 == 0 then redis.call('incr', ARGV[2]) end
		return n`
	nodes := cluster.Start(t, 3)
	var mu sync.Mutex // guards seen and failures
	seen := make(map[string]bool)
	failures := 0
	var clients sync.WaitGroup
	for i := range 6 {
		c := connectTo(t, nodes.Node(i%3))
		clients.Go(func() {
			for range 50 {
				reply, err := c.Do("eval", script, "0", "count", "thirds")
				mu.Lock()
				if err != nil {
					failures++
				} else if seen[string(reply)] {
					t.Errorf("two scripts returned %s", reply)
				} else {
					seen[string(reply)] = true
				}
				mu.Unlock()
			}
		})
	}
	clients.Wait()
	c := connectTo(t, nodes.Node(0))
	count, _ := strconv.Atoi(doOrRetry(t, c, "get", "count"))
	thirds, _ := strconv.Atoi(doOrRetry(t, c, "get", "thirds"))
	if len(seen) < failures || count < len(seen) || count > len(seen)+failures || thirds != count/3 {
		t.Errorf("got the counters %d and %d after %d successful and %d failed scripts", count, thirds, len(seen), failures)
	}
}

func TestShutdownDuringALongScriptSendsAReplyAndWritesNothing(t *testing.T) {
	t.Parallel()
	nodes := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--drain-timeout", "1m"}})
	nodes.Start()
	n := nodes.Node(0)
	application := connectTo(t, n)
	observer := connectTo(t, n)
	doOrRetry(t, application, "set", "a", "0")
	result := make(chan error, 1)
	go func() {
		_, err := application.Do("eval", "redis.call('incr', 'a') redis.call('incr', 'b') while true do end", "0")
		result <- err
	}()
	nodes.Await(time.Minute, "the node has received the script", func() error {
		if reply, err := observer.Do("client", "list"); !strings.Contains(string(reply), "cmd=eval") {
			return fmt.Errorf("got %q, %v", reply, err)
		}
		return nil
	})
	n.Stop()
	err := <-result
	if _, isReply := errors.AsType[redis.ServerError](err); !isReply {
		t.Errorf("got %v, want an error reply", err)
	}
	n.Start()
	if got := doOrRetry(t, connectTo(t, n), "eval", "return redis.call('get', 'a') + redis.call('exists', 'b')", "0"); got != "0" {
		t.Errorf("%s writes of the aborted script remain", got)
	}
}
