//go:build system && linux

package redis

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/cluster"
)

var measuresFailover = flag.Bool("failover", false, "measure the failover times in test/bench/README.md")

// failoverTimeout is how long a framework gets to fail over.
const failoverTimeout = 45 * time.Second

// TestFailoverTimes logs how long the examples of the manual cannot write after each fault of the master. The master
// is also their first Sentinel.
func TestFailoverTimes(t *testing.T) {
	if !*measuresFailover {
		t.Skip("pass -failover to run this measurement")
	}
	dir := installFrameworks(t)
	for _, fault := range []string{"shutdown", "crash", "partition", "freeze", "machine loss"} {
		t.Run(fault, func(t *testing.T) { measureFailover(t, dir, frameworkAuth, fault, frameworksWithTokens) })
		t.Run(fault, func(t *testing.T) { measureFailover(t, dir, "", fault, frameworksWithoutTokens) })
	}
}

func measureFailover(t *testing.T, dir, password, fault string, frameworks []framework) {
	const servers = 3 // the next machine runs the applications
	c := cluster.New(t, cluster.Options{Nodes: servers + 1, Network: cluster.Namespaces, ClusterName: "snakes", Secret: true})
	applications := c.Node(servers)
	nodes := c.Nodes()[:servers]
	var args []string
	if password != "" {
		tokens := filepath.Join(t.TempDir(), "tokens")
		cluster.Must(t, os.WriteFile(tokens, []byte("write "+password+"\n"), 0o600))
		args = []string{"--token-file", tokens}
	}
	master := nodes[0] // it is ready first
	master.Start(args...)
	for _, n := range nodes[1:] {
		n.Start(append(args, "--join", master.Addr())...)
	}
	for _, n := range nodes {
		c.Await(time.Minute, "all nodes name the first one", func() error {
			url := "redis://default:" + password + "@" + n.Addr()
			if password == "" {
				url = "redis://" + n.Addr()
			}
			info, _ := applications.Exec("redis-cli", "-u", url, "info", "replication")
			named, _ := applications.Exec("redis-cli", "-u", url, "sentinel", "get-master-addr-by-name", "snakes")
			if !strings.Contains(info, "connected_slaves:2") || !slices.Contains(strings.Fields(named), master.Host) {
				return fmt.Errorf("%s names %q and reports %q", n, named, info)
			}
			return n.Do("GET", "/-/ready", "").Expect(200)
		})
	}
	var roundTrips []func() error
	for _, f := range frameworks {
		roundTrip := f.start(t, dir, nodes, applications.Spawn)
		c.Await(time.Minute, f.heading+" writes and reads", roundTrip)
		roundTrips = append(roundTrips, roundTrip)
	}

	switch fault {
	case "shutdown":
		master.Terminate()
		master.AwaitExit(time.Minute)
	case "crash":
		master.Kill()
	case "partition": // the applications still reach the master
		c.Cut([]int{0}, []int{1, 2})
	case "freeze":
		master.Freeze()
	case "machine loss":
		c.Cut([]int{0}, []int{1, 2, servers})
		master.Kill()
	}
	began := time.Now()
	var running sync.WaitGroup
	for i, roundTrip := range roundTrips {
		running.Go(func() {
			for roundTrip() != nil {
				if time.Since(began) > failoverTimeout {
					t.Logf("%s: %s: no failover", fault, frameworks[i].heading)
					return
				}
				time.Sleep(200 * time.Millisecond)
			}
			t.Logf("%s: %s: %.1f s", fault, frameworks[i].heading, time.Since(began).Seconds())
		})
	}
	running.Wait()
}
