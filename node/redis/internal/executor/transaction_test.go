package executor

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func TestWatchAndPurgedTombstones(t *testing.T) {
	first, second := version.Version{Dot: version.Dot{Origin: 1, Counter: 1}}, version.Version{Dot: version.Dot{Origin: 1, Counter: 2}}
	recently, longAgo := time.Now(), time.Now().Add(-time.Hour)
	for _, row := range []struct {
		name    string
		watch   Watch
		current replication.Record
		want    bool
	}{
		{"never written", Watch{since: recently}, replication.Record{}, true},
		{"the tombstone was purged", Watch{version: first, since: recently}, replication.Record{}, true},
		{"a later tombstone may have been purged", Watch{since: longAgo}, replication.Record{}, false},
		{"it may have been purged early", Watch{since: recently.Add(-replication.MinTombstoneAge)}, replication.Record{}, false},
		{"the same tombstone", Watch{version: first, since: longAgo}, replication.Record{Version: first, Deleted: true}, true},
		{"another tombstone", Watch{version: first, since: recently}, replication.Record{Version: second, Deleted: true}, false},
		{"deleted and purged", Watch{exists: true, version: first, since: recently}, replication.Record{}, false},
		{"the same value", Watch{exists: true, version: first, since: longAgo}, replication.Record{Version: first}, true},
	} {
		if got := row.watch.isUnchanged(row.current); got != row.want {
			t.Errorf("%s: got %v, want %v", row.name, got, row.want)
		}
	}
}
