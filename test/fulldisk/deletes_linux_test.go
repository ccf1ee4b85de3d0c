//go:build system

package fulldisk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sys/unix"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/volume"
)

// startOnVolume starts a single node on its own file system.
func startOnVolume(t *testing.T, kind volume.Kind, size int64) (*cluster.Cluster, *volume.Volume) {
	c := cluster.New(t, cluster.Options{Nodes: 1, Args: []string{"--checkpoint-size", "4MiB"}})
	kind.InMemory = true
	v := volume.New(t, kind, size)
	t.Cleanup(c.Node(0).KillIfRunning)
	c.Node(0).Data = filepath.Join(v.Dir, "data")
	c.Start()
	return c, v
}

// keepFull waits for the node's reserves, and then takes all free space until the test ends.
func keepFull(t *testing.T, c *cluster.Cluster, v *volume.Volume) {
	c.Await(time.Minute, "the reserves", func() error {
		if segments, _ := filepath.Glob(filepath.Join(c.Node(0).Data, "journal", "0*")); len(segments) < 2 {
			return errors.New("the next segment of the journal is missing")
		}
		return nil
	})
	must(t, v.Fill(0))
	t.Cleanup(cluster.Repeat(50*time.Millisecond, func() { _ = v.Fill(0) })) // a full disk may reject that too
	c.Await(time.Minute, "a full disk", func() error { return c.Node(0).Put("more", value).Expect(507) })
}

func forEachFileSystem(t *testing.T, test func(*testing.T, *cluster.Cluster, *volume.Volume)) {
	for _, name := range []string{"ext4", "xfs", "btrfs"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, v := startOnVolume(t, disks[name].kind, disks[name].size)
			test(t, c, v)
		})
	}
}

// The node has made no promise before the disk fills.
func TestPlainKeysAreDeletedOnADiskThatAnotherProgramKeepsFull(t *testing.T) {
	forEachFileSystem(t, func(t *testing.T, c *cluster.Cluster, v *volume.Volume) {
		n := c.Node(0)
		keys := []string{"conditional", "plain", "old1", "old2"}
		for _, key := range keys {
			must(t, n.Put(key, value).Expect(201))
		}
		keepFull(t, c, v)
		must(t, n.Do("DELETE", "/conditional", "", "If-Match: *").Expect(204))
		must(t, n.Delete("plain").Expect(204))
		n.MustSnakes(t, "delete", "--prefix", "old", "--yes")
		n.Kill()
		n.Start()
		for _, key := range keys {
			must(t, n.Retry("GET", "/"+key, "").Expect(404))
		}
	})
}

// Each command is the first one of its database since the node started on the full disk.
func TestRedisKeysAreDeletedOnADiskThatAnotherProgramKeepsFull(t *testing.T) {
	commands := []struct{ write, remove []any }{
		{[]any{"set", "k", value}, []any{"del", "k"}},
		{[]any{"set", "k", value}, []any{"unlink", "k"}},
		{[]any{"set", "k", value}, []any{"getdel", "k"}},
		{[]any{"set", "k", value}, []any{"expire", "k", 0}},
		{[]any{"set", "k", value}, []any{"flushdb"}},
		{[]any{"set", "k", value}, []any{"eval", "return redis.call('del', KEYS[1])", 1, "k"}},
		{[]any{"hset", "k", "field", value}, []any{"hdel", "k", "field"}},
		{[]any{"rpush", "k", value}, []any{"lpop", "k"}},
		{[]any{"set", "k", value}, []any{"flushall"}},
	}
	forEachFileSystem(t, func(t *testing.T, c *cluster.Cluster, v *volume.Volume) {
		n := c.Node(0)
		var clients []*redis.Client
		for i, command := range commands {
			must(t, n.Retry("PUT", fmt.Sprintf("/-/databases/%d?atomic=true", i), "").Expect(200))
			db := redis.NewClient(&redis.Options{Addr: n.Addr(), DB: i, ReadTimeout: time.Minute})
			defer db.Close()
			clients = append(clients, db)
			must(t, db.Do(t.Context(), command.write...).Err())
		}
		keepFull(t, c, v)
		n.Kill()
		n.Start()
		c.AwaitMembers(time.Minute)
		for i, command := range commands {
			if err := clients[i].Do(t.Context(), command.remove...).Err(); err != nil {
				t.Errorf("%v: %v", command.remove, err)
			} else if found, err := clients[i].Exists(t.Context(), "k").Result(); found != 0 || err != nil {
				t.Errorf("EXISTS after %v: got %d, %v, want 0", command.remove, found, err)
			}
		}
	})
}

// Without checksums, btrfs could read a segment from a stale mirror.
func TestJournalsAreOverwrittenInPlaceOnlyUntilBtrfsHasAMirror(t *testing.T) {
	t.Parallel()
	c, v := startOnVolume(t, volume.Kind{Type: "btrfs"}, 1<<30)
	n := c.Node(0)
	// The main journal's last segment is the prepared one.
	expect := func(want bool) error {
		must(t, n.Put("k", value).Expect(201))
		for dir, count := range map[string]int{"journal": 2, "fences": 1} {
			names, _ := filepath.Glob(filepath.Join(n.Data, dir, "0*"))
			if len(names) < count {
				return fmt.Errorf("%s has only %v", dir, names)
			}
			for _, name := range names[len(names)-count:] {
				if got, err := isOverwrittenInPlace(name); err != nil || got != want {
					return fmt.Errorf("%s: got %v, %v, want %v", name, got, err, want)
				}
			}
		}
		return nil
	}
	writeSegments := func() {
		for range 100 {
			must(t, n.Put("large", fmt.Sprintf("%0100000d", time.Now().UnixNano())).Expect(201))
		}
	}
	writeSegments() // checkpoints leave spares
	c.Await(time.Minute, "segments without copy-on-write", func() error { return expect(true) })

	must(t, v.AddMirror())
	for range 2 {
		c.Await(time.Minute, "segments with copy-on-write", func() error {
			time.Sleep(time.Second) // so that these writes do not fill a segment before the deadline
			return expect(false)
		})
		writeSegments()
	}
	n.Kill()
	n.Start()
	must(t, n.Retry("GET", "/k", "").Expect(200, value))
}

func isOverwrittenInPlace(name string) (bool, error) {
	const noCopyOnWrite = 0x800000 // FS_NOCOW_FL
	f, err := os.Open(name)
	if err != nil {
		return false, err
	}
	defer f.Close()
	flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	return flags&noCopyOnWrite != 0, err
}
