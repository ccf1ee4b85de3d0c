//go:build system

package faults

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/contents"
	"github.com/protocol7/snakes/test/support/histories"
)

// auditBackup returns the total of the accounts, the number of transactions that are only in the lists or only
// in the hash, and the number of all appending transactions.
const auditBackup = `local total, torn, count, seen = 0, 0, 0, {}
	for _, key in ipairs(redis.call('keys', 'account*')) do total = total + redis.call('get', key) end
	for _, key in ipairs(redis.call('keys', 'list*')) do
		for _, element in ipairs(redis.call('lrange', key, 0, -1)) do seen[string.match(element, '%d+')] = true end
	end
	for id in pairs(seen) do
		count = count + 1
		torn = torn + 1 - redis.call('hexists', 'ids', id)
	end
	return {total, torn + math.abs(redis.call('hlen', 'ids') - count), count}`

// TestTransactionsUnderCommonFaults runs the workload of 'snakes check --atomic-db', and restores the backups that
// it takes meanwhile.
func TestTransactionsUnderCommonFaults(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{
		{"frozen node", "kill -9 of one", "short pauses", "kill -9 of all", "wiped disk"},
		{"one node partitioned", "one node partitioned"},
		{"power cut of one", "power cut of all"},
	} {
		t.Run(strings.ReplaceAll(names[0], " ", "-"), func(t *testing.T) {
			t.Parallel()
			newTestbed(t, faultNamed(t, names[0]), cluster.Options{}).checkTransactions(t, names)
		})
	}
}

// These are the rows of the failure table in the manual that neither the test above, nor packages endurance and
// recovery cover for databases.
func TestTransactionsUnderRarerFaults(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{
		{"packet loss", "all nodes partitioned"},
		{"two disks full", "two disks read-only"},
		{"slow sync", "EIO on sync", "corrupt values"},
		{"clock that drifts and steps back"},
	} {
		t.Run(strings.ReplaceAll(names[0], " ", "-"), func(t *testing.T) {
			t.Parallel()
			newTestbed(t, faultNamed(t, names[0]), cluster.Options{}).checkTransactions(t, names)
		})
	}
}

// Nodes of the previous release forward fewer kinds of request, and confirm every record.
func TestTransactionsInAMixedCluster(t *testing.T) {
	t.Parallel()
	previous := buildPrevious(t)
	for _, names := range [][]string{
		{"frozen node", "kill -9 of one", "short pauses", "kill -9 of all"},
		{"power cut of one", "power cut of all"},
	} {
		t.Run(strings.ReplaceAll(names[0], " ", "-"), func(t *testing.T) {
			t.Parallel()
			first := withOldNode(faultNamed(t, names[0]), previous)
			newTestbed(t, first, cluster.Options{}).checkTransactions(t, names)
		})
	}
}

// withOldNode returns f for a cluster in which one member runs the given binary.
func withOldNode(f fault, binary string) fault {
	prepare := f.prepare
	f.prepare = func(s *testbed, mount string) {
		if prepare != nil {
			prepare(s, mount)
		}
		s.Node(1).Binary = binary
	}
	return f
}

// createDatabase returns an endpoint on each node for database 9, which it creates if necessary.
func (s *testbed) createDatabase(t *testing.T) (nodes []history.Endpoint) {
	for _, n := range s.Nodes() {
		nodes = append(nodes, contents.CreateDatabase(t, n, 9))
	}
	return nodes
}

// checkTransactions injects the named faults into a cluster that is prepared for the first of them.
func (s *testbed) checkTransactions(t *testing.T, names []string) {
	s.load = new(history.Clients) // no other requests are pending
	load := &history.Transactions{Nodes: s.createDatabase(t), Pause: 100 * time.Millisecond, Seed: *seed}
	pipelines, stopPipelines := s.startPipelines(t, load.Nodes)
	defer stopPipelines()
	overHTTP, stopHTTP := s.startHTTPClients(t)
	defer stopHTTP()
	backups := s.runTransactions(t, load, names)
	stopPipelines()
	stopHTTP()
	s.Await(time.Minute, "the keys of the HTTP clients can be read", overHTTP.check)
	for _, p := range pipelines {
		s.Await(time.Minute, "the keys of the pipelines can be read", p.check)
	}
	s.Await(time.Minute, "the final state can be read", func() error {
		wrong, err := load.Check(load.Nodes[0])
		if len(wrong) > 0 {
			t.Fatalf("seed %d: %s", *seed, histories.Summary(wrong))
		}
		return err
	})
	checkBackups(t, backups)
	t.Logf("%d transactions and %d backups under %q", load.Succeeded(), len(backups), names)
}

// runTransactions injects the faults in turn. It returns the files of the backups, which it takes during each
// fault if a majority remains, and after it.
func (s *testbed) runTransactions(t *testing.T, load *history.Transactions, faults []string) (backups []string) {
	random := rand.New(rand.NewPCG(*seed, 1))
	backUp := func(nodes []int) {
		target := load.Succeeded() + 40
		s.Await(2*time.Minute, "transactions succeed", func() error {
			if n := load.Succeeded(); n < target {
				return fmt.Errorf("%d of %d have succeeded", n, target)
			}
			return nil
		})
		file := filepath.Join(t.TempDir(), "backup")
		runUntilSuccess(t, s.Node(nodes[random.IntN(len(nodes))]), "backup", file, "--db", "9")
		backups = append(backups, file)
	}
	load.Start()
	defer load.Stop()
	backUp(s.allBut())
	for _, name := range faults {
		f := faultNamed(t, name)
		active := f.inject(s, random)
		held := time.After(draw(random, f.hold))
		if len(active.victims) == 1 {
			backUp(s.allBut(active.victims...))
		}
		<-held
		active.heal()
		s.Await(2*time.Minute, "all nodes are synced", s.checkMembers)
		backUp(s.allBut())
	}
	return backups
}

func runUntilSuccess(t *testing.T, n *cluster.Node, args ...string) {
	t.Helper()
	cluster.Await(t, 2*time.Minute, "snakes "+args[0], func() error {
		output, err := n.Snakes(t, args...)
		if err != nil {
			t.Logf("snakes %s: %v: %s", args[0], err, output)
		}
		return err
	})
}

func checkBackups(t *testing.T, backups []string) {
	n := cluster.Start(t, 1).Node(0)
	e := contents.CreateDatabase(t, n, 9)
	previous := 0
	for i, file := range backups {
		runUntilSuccess(t, n, "restore", file, "--replace")
		var total, torn, count int
		cluster.Await(t, time.Minute, "the restored database can be read", func() error {
			reply, err := e.Do("EVAL", auditBackup, "0")
			if err == nil {
				_, err = fmt.Sscan(string(reply), &total, &torn, &count)
			}
			return err
		})
		if total != 0 || torn != 0 || count < previous {
			t.Errorf("backup %d has the total %d and %d torn of %d transactions, want 0, 0 and at least %d",
				i, total, torn, count, previous)
		}
		previous = count
	}
	if previous == 0 {
		t.Error("the last backup is empty")
	}
}
