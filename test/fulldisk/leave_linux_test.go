//go:build system

package fulldisk

import (
	"crypto/rand"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
)

// Three members can serve beside one full disk, but two cannot.
func TestLeaveBesideFullDisk(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 4, Args: []string{"--checkpoint-size", "4MiB"}})
	full := c.Node(3)
	v := disks["ext4"].new(t)
	t.Cleanup(full.KillIfRunning)
	full.Data = filepath.Join(v.Dir, "data")
	c.Start()
	must(t, disks["ext4"].fill(v))
	c.Await(time.Minute, "a full disk", func() error { return full.Put("k"+rand.Text()+"?w=4", value).Expect(507) })
	must(t, c.Node(0).Retry("PUT", "/missed", value).Expect(201))

	if output, err := c.Node(2).Exec(cluster.Binary(t), "leave", "--yes"); err != nil {
		t.Fatalf("leave of one of four: %v: %s", err, output)
	}
	c.Node(2).AwaitExit(time.Minute)
	must(t, c.Node(0).Retry("PUT", "/three", value).Expect(201))

	output, err := c.Node(1).Exec(cluster.Binary(t), "leave", "--yes")
	if err == nil || !strings.Contains(output, "repair their disks") {
		t.Fatalf("leave of one of three: got %v and %q, want an error that mentions the disks", err, output)
	}
	must(t, c.Node(0).Retry("PUT", "/again", value).Expect(201))
}
