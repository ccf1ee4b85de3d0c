package replication_test

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// Consensus would need the vote of the member that is catching up, and the promise for a head never expires.
func TestPromiseDoesNotStallTheSecondOfTwoMembers(t *testing.T) {
	inCluster(t, "ab", setup{blank: "b"}, func(t *testing.T, cl cluster) {
		at := func(wall int64) version.Version {
			return version.Version{Wall: wall, Origin: 9, Counter: 1}
		}
		head := replication.Record{Key: replication.HeadPrefix + "9", Version: at(10), Value: []byte("head")}
		if err := cl["a"].store.Apply([]replication.Record{head})[0].Err; err != nil {
			t.Fatal(err)
		}
		promise := []replication.PromiseRequest{{Key: head.Key, Version: at(20)}}
		if err := cl["b"].store.PromiseAll(promise)[0].Err; err != nil {
			t.Fatal(err)
		}
		s := cl["b"].syncer(t)
		time.Sleep(10 * time.Second) // on the fake clock
		if !s.Synced() {
			t.Fatalf("b has not caught up: %+v", s.Stats())
		}
		cl.wantEqual(t, "ab")

		lower := head
		lower.Version = at(15)
		if cl["b"].store.Apply([]replication.Record{lower})[0].Err == nil {
			t.Error("b no longer keeps its promise for other records")
		}
	})
}
