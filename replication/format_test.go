package replication_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
)

func TestRestoreKeepsExpiryTimes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		later := time.Now().Add(time.Hour).UnixMilli()
		ends, ended, lasts := record("ends", "v", at(1)), record("ended", "v", at(2)), record("lasts", "v", at(3))
		ends.Ends, ended.Ends = later, time.Now().Add(-time.Hour).UnixMilli()
		for _, row := range []struct {
			options replication.RestoreOptions
			records []replication.Record
			want    replication.Restored
		}{
			{replication.RestoreOptions{}, []replication.Record{ends, lasts}, replication.Restored{Written: 2}},
			{replication.RestoreOptions{AsNew: true}, []replication.Record{ended, ends, lasts}, replication.Restored{Written: 2, Skipped: 1}},
		} {
			cl := newCluster(t, "ab", setup{})
			s := saved{seen: new(seen.Set), collected: new(seen.Set), records: row.records}
			wantCounts(t, restore(t, cl["a"], s, row.options), row.want)
			for id, n := range cl {
				for key, want := range map[string]int64{"ends": later, "lasts": 0} {
					if got, err := n.store.Lookup(key); err != nil || got.Ends != want {
						t.Errorf("%+v: %s at %s ends at %d, %v, want %d", row.options, key, id, got.Ends, err, want)
					}
				}
			}
			if again := restore(t, cl["a"], s, row.options); again.Present != 2 || again.Written != 0 {
				t.Errorf("%+v: again: got %+v, want that both are there", row.options, again)
			}
		}
	})
}
