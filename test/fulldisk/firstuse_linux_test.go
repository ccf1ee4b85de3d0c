//go:build system

package fulldisk

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/volume"
)

func TestReadsAndDeletesInAnUnusedDatabaseWorkOnFullDisks(t *testing.T) {
	t.Parallel()
	c, volumes := startThreeOnVolumes(t)
	c.Await(time.Minute, "a plain key", func() error { return c.Node(0).Put("plain?w=3", "value").Expect(201) })
	checkFirstUseOnFullDisks(t, c, volumes)
}

// The nodes have stored no record and made no promise before their disks fill.
func TestReadsAndDeletesInANewClusterWorkOnFullDisks(t *testing.T) {
	t.Parallel()
	c, volumes := startThreeOnVolumes(t)
	checkFirstUseOnFullDisks(t, c, volumes)
}

func startThreeOnVolumes(t *testing.T) (*cluster.Cluster, []*volume.Volume) {
	c := cluster.New(t, cluster.Options{Nodes: 3})
	var volumes []*volume.Volume
	for _, n := range c.Nodes() {
		v := disk{kind: volume.Kind{Type: "ext4"}, size: 200 << 20, bytes: 150 << 20}.new(t)
		t.Cleanup(n.KillIfRunning)
		n.Data = filepath.Join(v.Dir, "data")
		volumes = append(volumes, v)
	}
	c.Start()
	return c, volumes
}

// checkFirstUseOnFullDisks fills all disks, and then sends the first commands to two databases.
func checkFirstUseOnFullDisks(t *testing.T, c *cluster.Cluster, volumes []*volume.Volume) {
	for _, v := range volumes {
		must(t, v.Fill(0))
	}
	c.Await(time.Minute, "a full disk", func() error { return c.Node(0).Put("probe", "value").Expect(507) })
	for number, command := range []string{"exists", "del"} {
		db := redis.NewClient(&redis.Options{Addr: c.Node(1).Addr(), DB: number, MaxRetries: -1})
		defer db.Close()
		c.Await(20*time.Second, command, func() error { return db.Do(t.Context(), command, "key").Err() })
	}
}
