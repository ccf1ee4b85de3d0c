//go:build system

package fulldisk

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/volume"
)

func TestReadOnlyClientsOfAFullNodeReadCurrentValues(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3})
	full := c.Node(2)
	v := disk{kind: volume.Kind{Type: "ext4"}, size: 200 << 20, bytes: 150 << 20}.new(t)
	t.Cleanup(full.KillIfRunning)
	full.Data = filepath.Join(v.Dir, "data")
	c.Start()
	writer := redis.NewClient(&redis.Options{Addr: c.Node(0).Addr(), DB: 9})
	defer writer.Close()
	reader := redis.NewClient(&redis.Options{
		Addr: full.Addr(), DB: 9,
		OnConnect: func(ctx context.Context, conn *redis.Conn) error { return conn.ReadOnly(ctx).Err() },
	})
	defer reader.Close()
	c.Await(time.Minute, "a write", func() error { return writer.Set(t.Context(), "key", "old", 0).Err() })
	c.Await(time.Minute, "its record", func() error { return full.Get("9/key?r=1").Expect(200, "old") })

	must(t, v.Fill(0))
	c.Await(time.Minute, "a full disk", func() error { return full.Do("GET", "/-/ready", "").Expect(503) })
	for _, want := range []string{"new", strings.Repeat("large", 50_000)} {
		c.Await(time.Minute, "a write", func() error { return writer.Set(t.Context(), "key", want, 0).Err() })
		c.Await(10*time.Second, "the current value", func() error { return expectValue(t, reader, want) })
	}
}

func expectValue(t *testing.T, db *redis.Client, want string) error {
	if got, err := db.Get(t.Context(), "key").Result(); got != want {
		return fmt.Errorf("got %.20q and the error %v, want %.20q", got, err, want)
	}
	return nil
}

// The full node returns the ETag of a record that only the other members can store.
func TestAFullNodeServesReadsWithSeenInADatabase(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Nodes: 3})
	full := c.Node(2)
	v := volume.New(t, volume.Kind{Type: "ext4", InMemory: true}, 80<<20)
	t.Cleanup(full.KillIfRunning)
	full.Data = filepath.Join(v.Dir, "data")
	c.Start()
	must(t, c.Node(0).Retry("PUT", "/9/key", "old").Expect(201))
	c.Await(time.Minute, "its record", func() error { return full.Get("9/key?r=1").Expect(200, "old") })
	defer cluster.Repeat(200*time.Millisecond, func() { _ = v.Fill(0) })() // the test waits for the effect

	var want, etag string
	writes := 0
	c.Await(time.Minute, "a write that exceeds the reserve", func() error {
		writes++
		want = fmt.Sprintf("%0500000d", writes)
		must(t, c.Node(0).Retry("PUT", "/9/key", want).Expect(201))
		current := full.Get("9/key")
		must(t, current.Expect(200, want))
		etag = strings.Trim(current.Header.Get("ETag"), `"`)
		if local := full.Get("9/key?r=1"); local.Body == want {
			return errors.New("the full node has stored the value")
		}
		return full.Do("GET", "/-/ready", "").Expect(503)
	})
	stamp, _, _ := strings.Cut(etag, ".") // identifies the commit
	for _, level := range []string{"1", "quorum"} {
		must(t, full.Get("9/key?r="+level+"&seen="+etag).Expect(200, want))
		listing := full.Do("GET", "/-/keys?prefix=9/&r="+level+"&seen="+etag, "")
		must(t, listing.Expect(200))
		if !strings.Contains(listing.Body, stamp) {
			t.Errorf("r=%s: got the listing %s, want the write %s", level, listing.Body, etag)
		}
	}
}
