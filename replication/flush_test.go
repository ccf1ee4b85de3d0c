package replication_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/replication"
)

func TestFlushDeletesEveryKeyInItsScope(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		const keys = 2500 // more than two pages
		for i := range keys {
			cl.put(t, "abc", record(fmt.Sprintf("in%04d", i), "value", at(i)))
		}
		cl.put(t, "abc", record("inskipped", "value", at(keys)))
		cl.put(t, "abc", record("out", "value", at(keys+1)))
		deleted, err := cl["a"].Flush(t.Context(), "in", func(key string) bool { return strings.HasSuffix(key, "skipped") }, replication.LevelDefault)
		if deleted != keys || err != nil {
			t.Fatalf("deleted %d keys with error %v, want %d", deleted, err, keys)
		}
		for i := range keys {
			cl.wantHeld(t, fmt.Sprintf("in%04d", i), "gone", "abc")
		}
		cl.wantHeld(t, "inskipped", "value", "abc")
		cl.wantHeld(t, "out", "value", "abc")
	})
}

func TestFlushDeletesAKeyThatIsRenewedMeanwhile(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].mustPut(t, "session", "user", replication.LevelDefault)
		renew := func(key string) bool { // runs between the listing and the delete
			_, err := cl["b"].Update(t.Context(), key, replication.LevelDefault, func(r replication.Record) (replication.Record, bool) { return r, true })
			if err != nil {
				t.Errorf("renew: %v", err)
			}
			return false
		}
		if _, err := cl["a"].Flush(t.Context(), "", renew, replication.LevelDefault); err != nil {
			t.Fatal(err)
		}
		cl.wantHeld(t, "session", "gone", "abc")
	})
}

func TestFlushCompletesADeleteThatReachedOnlyOneReplica(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abc", record("k", "value", at(1)))
		cl.put(t, "a", tombstone("k", at(2)))
		if _, err := cl["a"].Flush(t.Context(), "", nil, replication.LevelDefault); err != nil {
			t.Fatal(err)
		}
		cl.wantHeld(t, "k", "gone", "abc")
	})
}

func TestFlushReportsAMissingQuorum(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abc", record("k", "value", at(1)))
		cl.spoil("bc", refuses)
		if deleted, err := cl["a"].Flush(t.Context(), "", nil, replication.LevelDefault); deleted != 0 || err == nil {
			t.Errorf("deleted %d keys with error %v, want none and an error", deleted, err)
		}
	})
}
