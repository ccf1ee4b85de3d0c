//go:build system

package fulldisk

import (
	"errors"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	storage "github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/cluster"
	"github.com/protocol7/snakes/test/support/volume"
)

// The journal takes half of the disk when that first becomes full, so the remaining values fit only after a checkpoint.
func TestLargeValuesLeaveSpaceForACheckpoint(t *testing.T) {
	t.Parallel()
	v := volume.New(t, volume.Kind{Type: "ext4", InMemory: true}, 80<<20)
	space, err := storage.SpaceAt(v.Dir)
	must(t, err)
	store, err := storage.Open(storage.Config{Dir: filepath.Join(v.Dir, "data"), CheckpointBytes: 16 << 20})
	must(t, err)
	defer func() { must(t, store.Close()) }()
	const size = 2 << 20
	for n := uint64(1); n*size < space.Free*3/4; n++ {
		r := replication.Record{Key: fmt.Sprint("k", n), ContentType: "text/plain", Value: make([]byte, size)}
		r.Version.Wall = int64(n)
		r.Version.Dot = version.Dot{Origin: 1, Counter: n}
		cluster.Await(t, time.Minute, "the store accepts "+r.Key, func() error {
			err := store.Apply([]replication.Record{r})[0].Err
			if !errors.Is(err, replication.ErrDiskFull) {
				must(t, err)
			}
			return err
		})
	}
}
