//go:build system

package disks

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
	"github.com/protocol7/snakes/test/support/volume"
)

func TestColdFilesShareDiskRequests(t *testing.T) {
	const count = 8000
	for _, kind := range []string{"ext4", "xfs"} {
		t.Run(kind, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			v := volume.New(t, volume.Kind{Type: kind, IsLimited: true}, 1<<30)
			cfg := disk.Config{Dir: v.Dir + "/data", CacheBytes: 1}
			store, err := disk.Open(cfg)
			check(err)
			keys := make([]string, count)
			records := make([]replication.Record, count)
			for i := range keys {
				keys[i] = fmt.Sprint("k", i)
				records[i] = replication.Record{Key: keys[i], Value: make([]byte, 1000), Version: version.Version{
					Timestamp: version.Timestamp{Wall: 1}, Dot: version.Dot{Origin: 1, Counter: uint64(i + 1)},
				}}
			}
			check(errors.Join(store.Apply(records)[0].Err, store.ShrinkJournal(), store.Close(), v.Restore()))
			store, err = disk.Open(cfg)
			check(err)
			defer store.Close()

			check(v.Limit(volume.Speed{IOPS: 3000, BytesPerSecond: 125e6, ReadLatency: volume.Small.ReadLatency}))
			var ordered []string
			for _, i := range store.DiskOrder(t.Context(), keys) {
				ordered = append(ordered, keys[i])
			}
			before, err := v.Reads()
			check(err)
			for batch := range slices.Chunk(ordered, 128) {
				store.ReadAdjacent(batch)
			}
			for _, key := range keys {
				_, err := store.Get(key)
				check(err)
			}
			after, err := v.Reads()
			check(err)
			t.Logf("%d files took %d requests", count, after-before)
			if after == before || after-before > count/5 {
				t.Error("want at least five files per request")
			}
		})
	}
}
