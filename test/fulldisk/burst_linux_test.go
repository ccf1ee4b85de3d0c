//go:build system

package fulldisk

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/cluster"
)

// Half of the space goes to the journal, whose growth btrfs reports only after a sync of the whole file system.
func TestBurstIsRejectedBeforeTheDiskIsFull(t *testing.T) {
	for _, name := range []string{"ext4", "xfs", "btrfs"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--checkpoint-size", "16MiB"}})
			n := c.Node(0)
			n.Data = filepath.Join(disks[name].new(t).Dir, "data")
			t.Cleanup(n.KillIfRunning)
			c.Start()

			large := strings.Repeat("v", 250_000)
			rejected := 0
			for i := 0; rejected < 10; i++ {
				response := n.Retry("PUT", fmt.Sprint("/k", i), large)
				if response.Status == 507 && i > 10 {
					rejected++
					continue
				}
				must(t, response.Expect(201))
			}
			n.Stop()
			if strings.Contains(n.Log(), "no space left on device") {
				t.Error("the node has accepted values that used up its reserved space")
			}
		})
	}
}
