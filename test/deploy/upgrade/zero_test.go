//go:build system

package upgrade

import (
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// awaitRefusal fails the test as soon as n serves database 0.
func awaitRefusal(t *testing.T, c *cluster.Cluster, n *cluster.Node) {
	t.Helper()
	c.Await(patience, "the refusal of "+n.Name, func() error {
		got, err := doRedis(n, 0, "exists key1")
		if err == nil {
			t.Fatalf("%s serves a shared database 0: got %q", n, got)
		}
		if strings.Contains(err.Error(), "snakes db create 0 --copy") {
			return nil
		}
		return err
	})
}

func awaitReply(c *cluster.Cluster, n *cluster.Node, line, want string) {
	c.Await(patience, line, func() error {
		if got, err := doRedis(n, 0, line); err != nil || got != want {
			return fmt.Errorf("got %q, %v, want %q", got, err, want)
		}
		return nil
	})
}

func awaitCommand(c *cluster.Cluster, n *cluster.Node, binary string, args ...string) (output string) {
	c.Await(patience, "snakes "+args[0], func() (err error) {
		output, err = n.Exec(binary, args...)
		return err
	})
	return output
}

// relaunch kills all nodes of c, and starts the given ones with another binary.
func relaunch(c *cluster.Cluster, binary string, nodes ...*cluster.Node) {
	for _, n := range c.Running() {
		n.Kill()
	}
	for _, n := range nodes {
		n.Binary = binary
		n.Launch()
	}
}

// changeRelease restarts all nodes with each binary in turn.
func changeRelease(c *cluster.Cluster, binaries ...string) {
	for _, binary := range binaries {
		relaunch(c, binary, c.Nodes()...)
		c.AwaitMembers(patience)
		c.AwaitConverged(patience)
	}
}

func TestASharedDatabaseZeroSurvivesTheReplacementOfAllMachines(t *testing.T) {
	t.Parallel()
	old := buildOrdinary(t)
	current := cluster.Binary(t)
	c := cluster.New(t, cluster.Options{Nodes: 1, Binary: old})
	c.Start()
	first := c.Node(0)
	awaitReply(c, first, "set key1 redis", "OK")
	n := c.AddNode("--join", first.Addr())
	later := buildSinceOrdinary(t)
	n.Binary = later[0]
	n.Start()
	c.AwaitMembers(patience)
	awaitCommand(c, first, old, "leave", "--yes")
	first.KillIfRunning()
	for _, binary := range later[1:] {
		n.Stop()
		n.Binary = binary
		n.Start()
		c.AwaitMembers(patience, n)
	}
	if status := awaitCommand(c, n, current, "status"); strings.Contains(status, "database") {
		t.Errorf("before any Redis client has connected, the status is: %s", status)
	}
	awaitRefusal(t, c, n)
	status, _ := n.Snakes(t, "status")
	if !strings.Contains(status, "db create 0 --copy") || !strings.Contains(status, "db create 0 --yes") {
		t.Errorf("the status does not name both choices: %s", status)
	}
	n.MustSnakes(t, "db", "create", "0", "--copy")
	awaitReply(c, n, "get key1", "redis")
}

func TestRedisWritesDuringADowngradeMakeDatabaseZeroShared(t *testing.T) {
	t.Parallel()
	old := buildOrdinary(t)
	current := cluster.Binary(t)
	c := cluster.New(t, cluster.Options{Nodes: 3})
	c.Start()
	first := c.Node(0)
	cluster.Must(t, first.Retry(http.MethodPut, "/config", "http").Expect(http.StatusCreated))
	file := filepath.Join(t.TempDir(), "new.backup")
	first.MustSnakes(t, "backup", file)

	changeRelease(c, buildPrevious(t), old)
	awaitReply(c, first, "set key1 redis", "OK")
	awaitCommand(c, first, old, "restore", file)
	changeRelease(c, buildPrevious(t))
	relaunch(c, current, c.Nodes()...)
	for _, n := range c.Nodes() {
		awaitRefusal(t, c, n)
	}

	// A node that misses both the choice and the drop does not bring the state back.
	last := c.Node(2)
	c.AwaitConverged(patience)
	last.Kill()
	awaitCommand(c, first, current, "db", "create", "0", "--yes")
	awaitCommand(c, first, current, "db", "drop", "0")
	last.Start()
	c.AwaitMembers(patience)
	c.AwaitConverged(patience)
	awaitReply(c, last, "incr key1", "1")
	cluster.Must(t, last.Get("key1").Expect(http.StatusOK, "redis"))
}

func TestTheCopyIntoDatabaseZeroSurvivesCrashesAndADowngrade(t *testing.T) {
	t.Parallel()
	old := buildPrevious(t)
	current := cluster.Binary(t)
	c := cluster.New(t, cluster.Options{Nodes: 3, Binary: buildOrdinary(t)})
	c.Start()
	first := c.Node(0)
	fillOrdinaryDatabase(c, 0)
	changeRelease(c, old, current)
	var creation sync.WaitGroup
	creation.Go(func() { _, _ = first.Exec(current, "db", "create", "0", "--copy") }) // the kill interrupts it
	copied := awaitProgress(t, first, 2000)

	// The previous release continues the copy.
	relaunch(c, old, c.Nodes()...)
	awaitProgress(t, first, copied+2000)

	// Without a majority, the copy cannot continue.
	relaunch(c, current, first)
	creation.Wait()
	file := filepath.Join(t.TempDir(), "backup")
	c.Await(patience, "a refused backup", func() error {
		if output, _ := first.Exec(current, "backup", file, "-r", "1"); !strings.Contains(output, "would lack keys") {
			return fmt.Errorf("got %s", output)
		}
		return nil
	})
	c.Node(1).Binary = current
	c.Node(1).Start()
	awaitCommand(c, first, current, "db", "create", "0", "--copy")
	awaitAllKeys(c, c.Node(1), 0, 0)
	cluster.Must(t, first.Get("key9999").Expect(http.StatusOK, "key9999"))

	relaunch(c, old, c.Nodes()...)
	awaitAllKeys(c, c.Node(2), 0, 0)
}
