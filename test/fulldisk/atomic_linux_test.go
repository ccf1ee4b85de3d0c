//go:build system

package fulldisk

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/test/cluster"
	"github.com/protocol7/snakes/test/volume"
)

// The disks differ in size, so one node receives write-backs for which it has no space.
func TestAFullClusterDrainsAndFlushesAnAtomicDatabase(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3})
	for i, n := range c.Nodes() {
		v := disk{kind: volume.Kind{Type: "ext4"}, size: 80 << 20, bytes: int64(34+6*min(i, 1)) << 20}.new(t)
		t.Cleanup(n.KillIfRunning)
		n.Data = filepath.Join(v.Dir, "data")
	}
	c.Start()
	must(t, c.Node(1).Retry("PUT", "/-/databases/9?atomic=true&redeliver=true", "").Expect(200))
	db := redis.NewClient(&redis.Options{Addr: c.Node(1).Addr(), DB: 9, MaxRetries: -1, ReadTimeout: time.Minute})
	defer db.Close()
	// A commit is rejected while a checkpoint is still freeing the journal.
	do := func(args ...any) {
		t.Helper()
		c.Await(time.Minute, fmt.Sprint(args[0]), func() error { return db.Do(t.Context(), args...).Err() })
	}
	do("set", "small", "x")
	push := []any{"rpush", "waiting"}
	for range 20 {
		push = append(push, value)
	}
	rejections := 0
	c.Await(3*time.Minute, "the disks to stay full", func() error {
		err := db.Do(t.Context(), push...).Err()
		for ; err == nil; err = db.Do(t.Context(), push...).Err() {
			rejections = 0
		}
		if strings.Contains(err.Error(), "are full. Nothing was written.") {
			rejections++
			time.Sleep(time.Second) // a full node looks for space once a second
		}
		if rejections < 3 {
			return err
		}
		return nil
	})

	do("del", "small")
	for range 100 {
		do("lmove", "waiting", "active", "left", "right")
		do("lpop", "active")
	}
	do("flushdb")
	do(push...)
	c.AwaitConverged(2 * time.Minute)
}
