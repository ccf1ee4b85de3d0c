//go:build system

package fulldisk

import (
	"context"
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
