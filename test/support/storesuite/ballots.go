package storesuite

import (
	"errors"
	"testing"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// testBallotRange checks the promise for a ballot whose record stores its root, see
// version.Version.AsBallot.
func testBallotRange(t *testing.T, store replication.Store) {
	ballot := at(2).AsBallot()
	if _, err := promiseOne(store, "a", ballot); err != nil {
		t.Fatal(err)
	}
	rival := ballot
	rival.Origin++
	if _, err := promiseOne(store, "a", rival); !errors.Is(err, replication.ErrFenced) {
		t.Errorf("a higher ballot with the same wall time: got %v, want ErrFenced", err)
	}
	if err := store.Apply([]replication.Record{put("a", 2, "older")})[0].Err; !errors.Is(err, replication.ErrFenced) {
		t.Errorf("a record below the range: got %v, want ErrFenced", err)
	}
	record := replication.Record{Key: "a", Version: ballot.DerivedFrom(ballot), Value: []byte("value")}
	expiry := tombstone("a", 3)
	expiry.Version.Timestamp = record.Version.Next()
	for _, r := range []replication.Record{record, expiry} {
		if o := store.Apply([]replication.Record{r})[0]; o.Err != nil || o.Current.Version != r.Version {
			t.Errorf("a record in the range: got %v, %v, want %v", o.Current.Version, o.Err, r.Version)
		}
	}
	record.Key = "b" // it arrives without a promise
	if err := store.Apply([]replication.Record{record})[0].Err; err != nil {
		t.Fatal(err)
	}
	if _, err := promiseOne(store, "b", rival); !errors.Is(err, replication.ErrFenced) {
		t.Errorf("a ballot with the wall time of the record: got %v, want ErrFenced", err)
	}
}

// promiseOne calls Store.PromiseAll for a single key.
func promiseOne(store replication.Store, key string, ballot version.Version) (replication.Meta, error) {
	o := store.PromiseAll([]replication.PromiseRequest{{Key: key, Version: ballot}})[0]
	return o.Current, o.Err
}
