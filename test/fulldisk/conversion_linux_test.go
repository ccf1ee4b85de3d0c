//go:build system

package fulldisk

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/node/client"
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

func TestACopyIntoDatabaseZeroNeedsSpaceAndCanBeCancelled(t *testing.T) {
	t.Parallel()
	const keys = 900
	c := cluster.New(t, cluster.Options{Nodes: 3, Args: []string{"--checkpoint-size", "4MiB"}})
	var volumes []*volume.Volume
	for _, n := range c.Nodes() {
		v := disk{kind: volume.Kind{Type: "ext4"}, size: 250 << 20, bytes: 200 << 20}.new(t)
		t.Cleanup(n.KillIfRunning)
		n.Data = filepath.Join(v.Dir, "data")
		volumes = append(volumes, v)
	}
	c.Start()
	n := c.Node(0)
	large := strings.Repeat(".", 64<<10)
	must(t, each(keys, func(i int) error { return n.Retry("PUT", fmt.Sprint("/k", i), large).Expect(201) }))
	c.AwaitConverged(time.Minute)
	awaitMembers := func(what string, holds func(body string) bool) {
		for began := time.Now(); !holds(n.Do("GET", "/-/members", "").Body); time.Sleep(time.Millisecond) {
			if time.Since(began) > time.Minute {
				t.Fatalf("timed out waiting for %s", what)
			}
		}
	}

	must(t, volumes[2].Fill(20<<20))
	c.Await(time.Minute, "a measurement of the disk", func() error {
		var view client.Members
		err := json.Unmarshal([]byte(c.Node(2).Do("GET", "/-/members", "").Body), &view)
		if err != nil || view.Disk.Free > 30<<20 {
			return fmt.Errorf("%d bytes are free: %v", view.Disk.Free, err)
		}
		return nil
	})
	if output, err := n.Snakes(t, "db", "create", "0", "--copy"); !strings.Contains(output, c.Node(2).String()+" lacks") {
		t.Fatalf("got %q and the error %v, want a refusal that names the member", output, err)
	}
	must(t, os.RemoveAll(filepath.Join(volumes[2].Dir, "ballast")))

	var creation sync.WaitGroup
	defer creation.Wait()
	creation.Go(func() { // the drop fails the request
		for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(100 * time.Millisecond) {
			if !strings.Contains(n.Do("PUT", "/-/databases/0?copy=1", "").Body, "does not fit") {
				return
			}
		}
	})
	copied := regexp.MustCompile(`"converted_keys":\s*\d{3}`)
	awaitMembers("100 copied keys", copied.MatchString)
	for _, n := range c.Nodes() {
		n.Freeze()
	}
	for _, v := range volumes {
		must(t, v.Fill(16<<20)) // the copy takes the rest
	}
	for _, n := range c.Nodes() {
		n.Thaw()
	}
	c.Await(time.Minute, "a full disk", func() error { return n.Put("probe", large).Expect(507) })
	if status, _ := n.Snakes(t, "status"); !strings.Contains(status, "snakes db drop 0") {
		t.Errorf("the status does not show how to cancel the copy:\n%s", status)
	}
	n.MustSnakes(t, "db", "drop", "0", "--yes")
	c.Await(20*time.Second, "free space", func() error { return n.Put("after", "value").Expect(201) })
	must(t, n.Get("k0").Expect(200, large))
}
