//go:build system

package fulldisk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/volume"
)

func TestMain(m *testing.M) {
	volume.PrivateMounts()
	os.Exit(cluster.Main(m))
}

// disk is a file system that other programs have filled, except for some bytes or inodes.
type disk struct {
	kind  volume.Kind
	size  int64
	bytes int64
	files int
}

var disks = map[string]disk{
	"ext4":          {kind: volume.Kind{Type: "ext4"}, size: 64 << 20, bytes: 12 << 20},
	"ext4 by files": {kind: volume.Kind{Type: "ext4", Format: []string{"-N", "4096"}}, size: 64 << 20, files: 2000},
	"xfs":           {kind: volume.Kind{Type: "xfs"}, size: 300 << 20, bytes: 12 << 20},
	"xfs by files":  {kind: volume.Kind{Type: "xfs", Format: []string{"-i", "maxpct=1"}}, size: 300 << 20, files: 2000},
	"btrfs":         {kind: volume.Kind{Type: "btrfs"}, size: 128 << 20, bytes: 24 << 20},
}

func (d disk) new(t *testing.T) *volume.Volume {
	t.Helper()
	// Each of the thousands of syncs would otherwise wait for the busy disk of the test machine.
	d.kind.InMemory = true
	v := volume.New(t, d.kind, d.size)
	if d.files == 0 {
		must(t, v.Fill(d.bytes))
		return v
	}
	must(t, v.Fill(-1))
	for i := range d.files {
		must(t, os.Remove(filepath.Join(v.Dir, "ballast", fmt.Sprint(i))))
	}
	return v
}

// fill uses up the space that d leaves to nodes, as other programs may at any time.
func (d disk) fill(v *volume.Volume) error {
	if d.files > 0 {
		return v.Fill(-1)
	}
	return v.Fill(0)
}

func TestDeletingMakesRoomWhereAllDisksAreFull(t *testing.T) {
	for name, d := range disks {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testDeletingFreesSpace(t, d)
		})
	}
}

// A node syncs its file system before it reports a full disk. If that takes over a second, the others
// suspect it meanwhile, and requests that need it fail with 503. All requests are therefore retried
// after that status, but not after 507.
func testDeletingFreesSpace(t *testing.T, d disk) {
	c := cluster.New(t, cluster.Options{Nodes: 3, Args: []string{"--tombstone-age", "2s", "--checkpoint-size", "4MiB"}})
	var volumes []*volume.Volume
	for _, n := range c.Nodes() {
		v := d.new(t)
		t.Cleanup(n.KillIfRunning)
		n.Data = filepath.Join(v.Dir, "data")
		volumes = append(volumes, v)
	}
	c.Start()
	const lock = "/-/locks/job?holder=01234567890123456789"
	must(t, c.Node(0).Retry("POST", lock+"&ttl=1h", "").Expect(200))
	keys := putUntilFull(t, c)
	must(t, c.Node(1).Retry("PUT", lock, "").Expect(200))
	if r := c.Node(2).Retry("DELETE", lock, ""); r.Status != 409 { // a retry finds the lock released
		must(t, r.Expect(204))
	}
	t.Logf("full with %d keys", len(keys))
	expectReads := func() {
		t.Helper()
		for i, key := range keys[len(keys)-10:] {
			must(t, c.Node(i%3).Retry("GET", "/"+key, "").Expect(200, value))
		}
	}
	expectReads()

	const restarted = 1
	for _, i := range []int{0, 2, restarted} {
		c.Await(time.Minute, "the ballast, which a start on a full btrfs needs", func() error {
			_, err := os.Stat(filepath.Join(c.Node(i).Data, "reserve"))
			return err
		})
		if i == restarted {
			c.Node(i).Kill() // before it has a reason to remove the ballast
		}
		must(t, d.fill(volumes[i]))
	}
	c.Node(restarted).Start()
	c.AwaitMembers(2 * time.Minute)
	expectReads()

	gone := len(keys) * 4 / 10
	must(t, each(gone, func(i int) error { return c.Node(i%3).Retry("DELETE", "/"+keys[i], "").Expect(204) }))
	// A disk can be full once more while it fetches the values that it lacks and purges tombstones.
	c.Await(2*time.Minute, "writes through all nodes to resume", func() error {
		return each(gone/10, func(i int) error { return c.Node(i%3).Put(fmt.Sprint("new", i), value).Expect(201) })
	})
	expectReads()
}

// value needs a block on each of these disks.
var value = strings.Repeat("v", 3000)

// putUntilFull writes new keys until some are rejected, and returns the accepted ones.
func putUntilFull(t *testing.T, c *cluster.Cluster) (keys []string) {
	t.Helper()
	const most, some = 20_000, 20
	var refused atomic.Int64
	var mu sync.Mutex // guards keys
	must(t, each(most, func(i int) error {
		if refused.Load() >= some {
			return nil
		}
		key := fmt.Sprint("k", i)
		answer := c.Node(i%3).Retry("PUT", "/"+key, value)
		if answer.Status == 507 {
			refused.Add(1)
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		keys = append(keys, key)
		return answer.Expect(201)
	}))
	if refused.Load() < some || len(keys) < 500 {
		t.Fatalf("%d keys found room, %d were refused", len(keys), refused.Load())
	}
	return keys
}

// each calls do with 0 to n-1, several at a time.
func each(n int, do func(i int) error) error {
	var next atomic.Int64
	var mu sync.Mutex // guards errs
	var errs []error
	var workers sync.WaitGroup
	for range 12 {
		workers.Go(func() {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				if err := do(i); err != nil {
					mu.Lock()
					errs = append(errs, err)
					mu.Unlock()
					return
				}
			}
		})
	}
	workers.Wait()
	return errors.Join(errs...)
}

var must = cluster.Must
