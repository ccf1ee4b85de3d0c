package replication_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func TestASeriesKeepsItsBallotIfTheStoreDoesNotCacheTheHead(t *testing.T) {
	const roundTrip = 60 * time.Millisecond
	uncached := func(_ string, s replication.Store, _ *version.Clock) replication.Store { return slowDisk{s} }
	inCluster(t, "abc", setup{store: uncached}, func(t *testing.T, cl cluster) {
		cl.spoil("abc", takes(roundTrip))
		var series replication.Series
		appendTo := func(n *node, s *replication.Series) {
			t.Helper()
			next := func(current replication.Record) (replication.Record, bool) {
				return replication.Record{Value: append(bytes.Clone(current.Value), n.id...)}, true
			}
			if _, err := n.UpdateHead(t.Context(), headKey, s, next); err != nil {
				t.Fatal(err)
			}
		}
		appendTo(cl["a"], &series)
		appendTo(cl["a"], &series)
		began := time.Now()
		appendTo(cl["a"], &series)
		wantTook(t, began, roundTrip)

		appendTo(cl["b"], new(replication.Series))
		appendTo(cl["a"], &series)
		cl.wantHeld(t, headKey, "aaaba", "abc")
	})
}
