//go:build system

package fulldisk

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/volume"
)

func TestAConversionResumesAfterAllDisksWereFull(t *testing.T) {
	t.Parallel()
	const keys = 600
	c := cluster.New(t, cluster.Options{Nodes: 3, Args: []string{"--keys", "any"}})
	var volumes []*volume.Volume
	for _, n := range c.Nodes() {
		v := disk{kind: volume.Kind{Type: "ext4"}, size: 200 << 20, bytes: 150 << 20}.new(t)
		t.Cleanup(n.KillIfRunning)
		n.Data = filepath.Join(v.Dir, "data")
		volumes = append(volumes, v)
	}
	c.Start()
	db := redis.NewClient(&redis.Options{Addr: c.Node(1).Addr(), DB: 9, MaxRetries: -1})
	defer db.Close()
	valueOf := func(i int) string { return fmt.Sprint(i, strings.Repeat(".", 64<<10)) }
	for i := range keys {
		must(t, c.Node(1).Retry("PUT", fmt.Sprint("/9/", i), valueOf(i)).Expect(201))
	}
	c.AwaitConverged(time.Minute)
	var creation sync.WaitGroup
	defer creation.Wait()
	creation.Go(func() { c.Node(0).Do("POST", "/-/redis/9", `["DBSIZE"]`) }) // it may time out
	isConverting := func() bool { return strings.Contains(c.Node(0).Do("GET", "/-/members", "").Body, "converted_keys") }
	for began := time.Now(); !isConverting(); time.Sleep(time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatal("the conversion was not seen")
		}
	}
	for _, n := range c.Nodes() {
		n.Freeze()
	}
	for _, v := range volumes {
		must(t, v.Fill(0))
	}
	for _, n := range c.Nodes() {
		n.Thaw()
	}
	c.Await(time.Minute, "a full disk", func() error { return c.Node(0).Put("probe", valueOf(0)).Expect(507) })
	for _, v := range volumes {
		must(t, os.RemoveAll(filepath.Join(v.Dir, "ballast")))
	}
	c.Await(2*time.Minute, "the conversion", func() error { return db.DBSize(t.Context()).Err() })
	for i := range keys {
		c.Await(time.Minute, "a converted value", func() error {
			if got, err := db.Get(t.Context(), fmt.Sprint(i)).Result(); got != valueOf(i) {
				return fmt.Errorf("key %d: got %.20q, %v", i, got, err)
			}
			return nil
		})
	}
	c.Node(0).MustSnakes(t, "db", "check", "9")
}
