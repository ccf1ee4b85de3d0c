//go:build system

package upgrade

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/cmd/snakes/redis"
	"github.com/protocol7/snakes/test/support/cluster"
)

// enqueue adds a job to a large list unless it has been added already, and returns the length of the list.
const enqueue = `if redis.call('set', 'job' .. ARGV[1], 1, 'nx') then
		for i = 1, 100 do redis.call('rpush', 'jobs', string.rep('x', 1000)) end
	end
	return redis.call('llen', 'jobs')`

func doInDatabase(n *cluster.Node, args ...string) (string, error) {
	raw, err := net.Dial("tcp", n.Addr())
	if err != nil {
		return "", err
	}
	defer raw.Close()
	conn := redis.NewConn(raw)
	if _, err := conn.Do("select", "9"); err != nil {
		return "", err
	}
	reply, err := conn.Do(args...)
	return string(reply), err
}

// The nodes are killed before each change, so each release opens the journal and the promises of the other.
func TestADatabaseAndItsBackupSurviveAnUpgradeAndADowngrade(t *testing.T) {
	t.Parallel()
	old := buildPrevious(t)
	current := cluster.Binary(t)
	c := cluster.New(t, cluster.Options{Nodes: 3, Binary: old})
	c.Start()
	run := func(n *cluster.Node, want string, args ...string) {
		t.Helper()
		c.Await(patience, "snakes "+args[0], func() error {
			output, err := n.Exec(cmp.Or(n.Binary, old), args...)
			if err == nil && !strings.Contains(output, want) {
				err = fmt.Errorf("got %q, want %q", output, want)
			}
			return err
		})
	}
	jobs := 0
	work := func() {
		t.Helper()
		for _, n := range c.Nodes() {
			jobs++
			var length string
			c.Await(patience, "a job", func() (err error) {
				length, err = doInDatabase(n, "eval", enqueue, "0", fmt.Sprint(jobs))
				return err
			})
			if length != fmt.Sprint(100*jobs) {
				t.Fatalf("%s: the list has %s elements after %d jobs", n, length, jobs)
			}
		}
	}
	changeAll := func(binary string) {
		for _, n := range c.Nodes() {
			n.Kill()
			n.Binary = binary
			n.Start()
			c.AwaitMembers(patience)
			work()
		}
	}
	first := c.Node(0)
	oldBackup := filepath.Join(t.TempDir(), "old.backup")
	newBackup := filepath.Join(t.TempDir(), "new.backup")
	run(first, "is ready", "db", "create", "9")
	work()
	run(first, "database 9: 4 keys", "backup", oldBackup)

	changeAll(current)
	run(first, "has 13 keys", "db", "check", "9")
	run(first, "13 keys", "backup", newBackup)
	run(first, "deleting 13 current keys", "restore", oldBackup, "--replace")
	run(first, "has 4 keys", "db", "check", "9")
	jobs = 3

	changeAll(old)
	run(first, "replaced database 9", "restore", newBackup, "--replace")
	jobs = 12
	work()
}
