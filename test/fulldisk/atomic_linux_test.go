//go:build system

package fulldisk

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/volume"
)

// The disks differ in size, so one node receives write-backs for which it has no space.
func TestAFullClusterDrainsAndFlushesADatabase(t *testing.T) {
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
	const lock = "/-/locks/9/job?holder=01234567890123456789"
	must(t, c.Node(1).Retry("POST", lock+"&ttl=1h", "").Expect(200))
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

	c.Await(time.Minute, "a renewal", func() error { return c.Node(1).Do("PUT", lock, "").Expect(200) })
	c.Await(time.Minute, "a release", func() error {
		c.Node(1).Do("DELETE", lock, "")
		return c.Node(1).Do("PUT", lock, "").Expect(409)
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

// The other file keeps taking all space that the nodes free, as a log would.
func TestADatabaseServesReadsAndDeletesWhenAnotherFileFillsTwoDisks(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	c := cluster.New(t, cluster.Options{Nodes: 3})
	var volumes []*volume.Volume
	for _, n := range c.Nodes()[1:] {
		v := volume.New(t, volume.Kind{Type: "ext4", InMemory: true}, 80<<20)
		t.Cleanup(n.KillIfRunning)
		n.Data = filepath.Join(v.Dir, "data")
		volumes = append(volumes, v)
	}
	c.Start()
	must(t, c.Node(0).Retry("PUT", "/-/databases/9?atomic=true&redeliver=true", "").Expect(200))
	var clients []*redis.Client
	for _, n := range c.Nodes() {
		db := redis.NewClient(&redis.Options{Addr: n.Addr(), DB: 9, MaxRetries: -1, ReadTimeout: time.Minute})
		defer db.Close()
		clients = append(clients, db)
	}
	db := clients[0]
	large := func(i int) string { return fmt.Sprintf("%0100000d", i) }
	for i := range 30 {
		c.Await(time.Minute, "a write", func() error { return db.MSet(ctx, i, "v", "large", large(0)).Err() })
		must(t, db.RPush(ctx, "jobs", slices.Repeat([]any{i}, 10)...).Err())
	}
	c.AwaitConverged(time.Minute)
	stopFilling := sync.OnceFunc(cluster.Repeat(200*time.Millisecond, func() {
		for _, v := range volumes {
			_ = v.Fill(0) // the test waits for the effect
		}
	}))
	defer stopFilling()
	c.Await(time.Minute, "new data is rejected", func() error {
		if err := db.RPush(ctx, time.Now().String(), "v").Err(); !strings.Contains(fmt.Sprint(err), "are full") {
			return fmt.Errorf("got %v", err)
		}
		return nil
	})
	for i := range 30 {
		db := clients[i%3]
		must(t, errors.Join(db.Get(ctx, "large").Err(), db.Del(ctx, fmt.Sprint(i)).Err(), db.LPop(ctx, "jobs").Err()))
	}

	// Overwrites use up the reserve. Reads must continue, even if they share a round with rejected writes,
	// or with the release of a popped job.
	var load sync.WaitGroup
	for _, db := range clients {
		load.Go(func() {
			defer cluster.Repeat(0, func() {
				if err := db.Exists(ctx, "large").Err(); err != nil {
					t.Errorf("read: %v", err)
				}
			})()
			for i := range 60 {
				_ = db.Set(ctx, "large", large(i), 0).Err()
				_ = db.LPop(ctx, "jobs").Err()
			}
		})
	}
	load.Wait()
	var etag string
	for _, n := range c.Nodes() {
		// The full disks have no record of the last value, so a local read would return an older one.
		last := n.Do("GET", "/9/large", "")
		must(t, last.Expect(200))
		etag = strings.Trim(last.Header.Get("ETag"), `"`)
		local := n.Do("GET", "/9/large?r=1&seen="+etag, "")
		must(t, local.Expect(200))
		if local.Body != last.Body {
			t.Errorf("%s: a read with seen has returned another value", n)
		}
	}
	stopFilling()
	for _, v := range volumes {
		must(t, v.Empty())
	}
	c.Await(time.Minute, "writes resume", func() error { return db.RPush(ctx, "jobs", large(0)).Err() })
	c.AwaitConverged(2 * time.Minute)
	must(t, c.Node(2).Retry("GET", "/-/keys?prefix=9/&seen="+etag, "").Expect(200))
}
