//go:build system

package overload

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

var cacheTime = flag.Duration("cache-time", 0, "how long TestACacheAtItsShareOfTheMemory writes; 0 skips the test")

// cacheRate is the number of new keys per second that sizing.md states for nodes of 256 MB.
const cacheRate = 500

// sharedCluster has three nodes of 256 MB, with a cache in database 1, sessions in database 2 and a queue in
// database 9. The token of each application is its name followed by tokenSuffix.
type sharedCluster struct {
	*cluster.Cluster
	t         *testing.T
	tokenFile string
	written   int // the keys that were sent to the cache
}

const tokenSuffix = "-token-for-this-test"

func startSharedCluster(t *testing.T, cacheAttributes string) *sharedCluster {
	dir := t.TempDir()
	c := &sharedCluster{t: t, tokenFile: filepath.Join(dir, "tokens")}
	tokens := fmt.Sprintf("admin admin%[1]s\nwrite pages%[1]s name=pages db=1 %s\n"+
		"write shop%[1]s name=shop db=2\nwrite jobs%[1]s name=jobs db=9\n", tokenSuffix, cacheAttributes)
	secretFile := filepath.Join(dir, "secret")
	cluster.Must(t, os.WriteFile(c.tokenFile, []byte(tokens), 0o600))
	cluster.Must(t, os.WriteFile(secretFile, []byte("the secret of this cluster\n"), 0o600))
	c.Cluster = cluster.New(t, cluster.Options{
		Nodes: 3, Memory: 256_000_000,
		Args: []string{"--bind", "127.0.0.1", "--token-file", c.tokenFile, "--secret-file", secretFile},
	})
	c.Node(0).Launch()
	for _, n := range c.Nodes()[1:] {
		n.Launch("--join", c.Node(0).Addr())
	}
	c.awaitThreeMembers()
	return c
}

func (c *sharedCluster) awaitThreeMembers() {
	c.Await(2*time.Minute, "three ready members", func() error {
		for _, n := range c.Nodes() {
			if err := n.Get("-/ready").Expect(200); err != nil {
				return err
			}
		}
		if out, _ := c.Node(0).Snakes(c.t, "members", "--token-file", c.tokenFile); !strings.Contains(out, "3 members, 3 alive") {
			return errors.New(out)
		}
		return nil
	})
}

func (c *sharedCluster) dial(node int, application string) *redis.Conn {
	tcp, err := net.Dial("tcp", c.Node(node).Addr())
	cluster.Must(c.t, err)
	c.t.Cleanup(func() { _ = tcp.Close() }) // the node may have closed it
	conn := redis.NewConn(tcp)
	_, err = conn.Do("auth", application+tokenSuffix)
	cluster.Must(c.t, err)
	return conn
}

// runOthers creates sessions and jobs until the returned function is called. That function fails the test if
// they got an error or have lost a key.
func (c *sharedCluster) runOthers() (finish func()) {
	shop, jobs := c.dial(0, "shop"), c.dial(1, "jobs")
	ctx, cancel := context.WithCancel(c.t.Context())
	var running errgroup.Group
	count := 0
	running.Go(func() error {
		for ; ctx.Err() == nil; count++ {
			_, setErr := shop.Do("set", fmt.Sprint("session:", count), "1", "ex", "7200")
			_, jobErr := jobs.Do("hset", fmt.Sprint("job:", count), "state", "waiting")
			_, pushErr := jobs.Do("lpush", "queue", strconv.Itoa(count))
			if err := errors.Join(setErr, jobErr, pushErr); err != nil {
				return err
			}
			time.Sleep(200 * time.Millisecond)
		}
		return nil
	})
	return func() {
		cancel()
		cluster.Must(c.t, running.Wait())
		expect := func(conn *redis.Conn, want int, args ...string) {
			if got, err := conn.Do(args...); err != nil || string(got) != strconv.Itoa(want) {
				c.t.Fatalf("%s: got %s, %v, want %d", args, got, err, want)
			}
		}
		for i := range count {
			expect(shop, 1, "exists", fmt.Sprint("session:", i))
			expect(jobs, 1, "exists", fmt.Sprint("job:", i))
		}
		expect(jobs, count, "llen", "queue")
		c.t.Logf("%d sessions and jobs, without an error", count)
	}
}

// writeCache writes count new keys of the given length at a rate per second, in pipelines through each of the
// nodes in turn. It stops at the first pipeline with an error.
func (c *sharedCluster) writeCache(count, length, rate int, nodes ...int) (err error) {
	var conns []*redis.Conn
	for _, node := range nodes {
		conns = append(conns, c.dial(node, "pages"))
	}
	began := time.Now()
	for sent, turn := 0, 0; sent < count && err == nil; turn++ {
		time.Sleep(100 * time.Millisecond)
		// The pipeline has all keys that are due, so that slow replies do not lower the rate.
		due := int(time.Since(began) * time.Duration(rate) / time.Second)
		pipeline := min(due-sent, count-sent, 2000)
		sent += pipeline
		conn := conns[turn%len(conns)]
		var commands []byte
		for range pipeline {
			c.written++
			commands = redis.AppendCommand(commands, "set", fmt.Sprintf("%0*d", length, c.written), "page", "ex", "86400")
		}
		_, err = conn.Write(commands)
		for i := 0; i < pipeline && err == nil; i++ {
			_, err = conn.ReadReply()
		}
	}
	c.t.Logf("%d keys after %v; %s", c.written, time.Since(began).Round(time.Second), c.describeMemory())
	return err
}

// describeMemory returns some metrics of the first node.
func (c *sharedCluster) describeMemory() string {
	var found []string
	for line := range strings.Lines(c.Node(0).Do("GET", "/-/metrics", "", "Authorization: Bearer admin"+tokenSuffix).Body) {
		switch name, _, _ := strings.Cut(line, " "); name {
		case "snakes_index_bytes", "snakes_tombstones", `snakes_token_keys{token="pages"}`, "process_resident_memory_bytes":
			found = append(found, strings.TrimSpace(line))
		}
	}
	return strings.Join(found, ", ")
}

// writeThroughAKill writes keys of 40 bytes at the documented rate, and kills a node for some time after half
// of them. No write may fail.
func (c *sharedCluster) writeThroughAKill(count int, outage time.Duration) {
	const length = 38 // after the prefix of the database
	during := int(outage.Seconds()) * cacheRate
	cluster.Must(c.t, c.writeCache(count/2, length, cacheRate, 0, 1, 2))
	c.Node(2).Kill()
	cluster.Must(c.t, c.writeCache(during, length, cacheRate, 0, 1))
	c.Node(2).Launch()
	cluster.Must(c.t, c.writeCache(10*cacheRate, length, cacheRate, 0, 1))
	c.awaitThreeMembers()
	for range 4 {
		cluster.Must(c.t, c.writeCache((count/2-during)/4, length, cacheRate, 0, 1, 2))
	}
}

func (c *sharedCluster) wantCacheKeys(least, most int) {
	conn := c.dial(0, "pages")
	c.Await(time.Minute, "the size of the cache", func() error {
		reply, err := conn.Do("dbsize")
		if keys, _ := strconv.Atoi(string(reply)); keys < least || keys > most {
			return errors.Join(err, fmt.Errorf("it has %d keys, want %d to %d", keys, least, most))
		}
		return nil
	})
}

func TestACacheWritesTenTimesItsLimit(t *testing.T) {
	const limit = 4096 // keys
	c := startSharedCluster(t, "max-size=16MiB evict=true")
	finish := c.runOthers()
	c.writeThroughAKill(10*limit, 10*time.Second)
	finish()
	c.wantCacheKeys(limit*3/4, limit)
}

func TestACacheAtItsShareOfTheMemory(t *testing.T) {
	if *cacheTime == 0 {
		t.Skip("tombstones need minutes to reach their steady state; pass -cache-time 20m")
	}
	c := startSharedCluster(t, "max-size=2GiB evict=true")
	finish := c.runOthers()
	cluster.Must(t, c.writeCache(170_000, 38, 10*cacheRate, 0, 1, 2))
	began := time.Now()
	c.writeThroughAKill(int(cacheTime.Seconds())*cacheRate, time.Minute)
	if took := time.Since(began); took > *cacheTime+2*time.Minute { // the margin is for the restart
		t.Errorf("the writes took %v, so this machine has not sustained %d keys per second", took, cacheRate)
	}
	finish()
	c.wantCacheKeys(150_000, 185_000)
}

func TestACacheWithoutEvictionStopsOnlyItself(t *testing.T) {
	c := startSharedCluster(t, "max-size=2GiB")
	finish := c.runOthers()
	wantRejection := func(nodes ...int) {
		t.Helper()
		for _, node := range nodes {
			err := c.writeCache(1_000_000, 250, 10*cacheRate, node)
			if text := fmt.Sprint(err); !strings.Contains(text, "OOM") || !strings.Contains(text, "token pages") {
				t.Fatalf("got %v, want a rejection that names the cache", err)
			}
		}
	}
	wantRejection(0, 1, 2)
	c.Node(2).Kill()
	wantRejection(0, 1)
	c.Node(2).Launch()
	c.awaitThreeMembers()
	wantRejection(0, 1, 2)
	for node := range 3 {
		_, err := c.dial(node, "shop").Do("set", fmt.Sprint("login:", node), "1")
		cluster.Must(t, err)
	}
	finish()
	if out, _ := c.Node(0).Snakes(c.t, "status", "--token-file", c.tokenFile); !strings.Contains(strings.Join(strings.Fields(out), " "), "token pages") {
		t.Errorf("the status does not name the cache:\n%s", out)
	}
}
