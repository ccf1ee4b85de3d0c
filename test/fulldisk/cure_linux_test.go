//go:build system

package fulldisk

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/volume"
)

// The disks differ in size, so one node lacks keys for which it has no space.
func TestAFullClusterServesRenewalsAndDeletesByPrefix(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3})
	for i, n := range c.Nodes() {
		v := disk{kind: volume.Kind{Type: "ext4"}, size: 80 << 20, bytes: int64(34+2*min(i, 1)) << 20}.new(t)
		t.Cleanup(n.KillIfRunning)
		n.Data = filepath.Join(v.Dir, "data")
	}
	c.Start()
	smallest, session := c.Node(0), strings.Repeat("s", 30_000)
	must(t, smallest.Retry("PUT", "/session?ttl=1h", session).Expect(201))
	putUntilFull(t, c)
	fillers := 0
	c.Await(time.Minute, "the space that checkpoints free to be used up", func() error {
		for range 100 {
			fillers++
			c.Node(1).Put(fmt.Sprint("kk", fillers), value)
		}
		for _, n := range c.Nodes() {
			if ready := n.Do("GET", "/-/ready", ""); ready.Status != 200 || !strings.Contains(ready.Body, "[!] new data is rejected") {
				return fmt.Errorf("got %s", ready)
			}
		}
		return nil
	})

	// Together the renewals write more than the reserve holds, so checkpoints must free it again.
	for i := range 400 {
		// A renewal is rejected while a slow checkpoint is still freeing the journal.
		c.Await(time.Minute, "a renewal", func() error { return c.Node(i%3).Put("session?ttl=1h&value=keep", "").Expect(201) })
	}

	if output, err := smallest.Exec(cluster.Binary(t), "delete", "--prefix", "k", "--yes"); err != nil {
		t.Fatalf("%v: %s", err, output)
	}
	for _, n := range c.Nodes() {
		c.Await(time.Minute, "writes to resume", func() error { return n.Put("more?w=all", value).Expect(201) })
		must(t, n.Retry("GET", "/k0", "").Expect(404))
		must(t, n.Retry("GET", "/session", "").Expect(200, session))
	}
}
