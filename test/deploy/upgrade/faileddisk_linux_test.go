//go:build system

package upgrade

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/test/cluster"
)

// Release 1.5.0 does not agree to vacate a running member, but it can be vacated itself.
func TestAFailedDiskBesideRelease150RevivesNoKey(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3, Args: []string{"--tombstone-age", "1s"}, Env: []string{"GOMEMLIMIT=32MiB"}})
	a, b, broken := c.Node(0), c.Node(1), c.Node(2)
	b.Binary = build(t, "1.5.0")
	broken.Binary = b.Binary
	c.Start()
	cluster.Must(t, a.Put("deleted?w=all", "old").Expect(201))
	cluster.Must(t, unix.Prlimit(broken.PID(), unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: 100_000, Max: 100_000}, nil))
	writeExpiringKeys(t, a, 9000)
	cluster.Must(t, a.Retry("DELETE", "/deleted", "").Expect(204))
	c.Await(patience, "the member is named as the blocker", func() error {
		output, _ := a.Exec(cluster.Binary(t), "status") // exits with 1
		if !strings.Contains(output, "n2 has kept n0 from purging") {
			return errors.New(output)
		}
		return nil
	})

	b.Stop()
	b.Binary = cluster.Binary(t)
	b.Start()
	broken.AwaitExit(patience) // that release cannot wait for its disk
	for _, n := range []*cluster.Node{a, b} {
		c.Await(patience, "the tombstones are purged", func() error {
			m, err := n.Members()
			if m.Tombstones > 0 {
				return fmt.Errorf("%s keeps %d tombstones", n, m.Tombstones)
			}
			return err
		})
	}
	broken.Start()
	c.AwaitMembers(patience)
	c.AwaitConverged(patience)
	for _, n := range c.Nodes() {
		cluster.Must(t, n.Get("deleted?r=one").Expect(404))
	}
}
