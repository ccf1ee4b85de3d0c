package replication_test

import (
	"errors"
	"testing"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func TestOnlyMemberConfirmsItsOwnHead(t *testing.T) {
	inCluster(t, "a", setup{}, func(t *testing.T, cl cluster) {
		head := record(replication.ZeroHeadKey, "head", at(1))
		cl["a"].store.Apply([]replication.Record{head})
		if found, err := cl["a"].ConfirmHead(head, nil); err != nil || !found.IsNewestCommitted {
			t.Errorf("got %+v, %v, want a committed head", found, err)
		}
	})
}

func TestFetchedHeadDoesNotCountAsStored(t *testing.T) {
	inCluster(t, "ab", setup{}, func(t *testing.T, cl cluster) {
		older := record(replication.ZeroHeadKey, "older", at(1))
		newer := record(replication.ZeroHeadKey, "newer", at(2))
		cl["a"].store.Apply([]replication.Record{older})
		cl["b"].store.Apply([]replication.Record{newer})
		for range 2 { // the second call finds the head in the cache
			found, err := cl["a"].ConfirmHead(older, nil)
			if err != nil || found.Newest.Version != newer.Version || found.IsNewestCommitted {
				t.Errorf("got %+v, %v, want the newer head as uncommitted", found, err)
			}
		}
		large := record(replication.ZeroHeadKey, string(make([]byte, replication.LargeMessage)), at(3))
		cl["b"].store.Apply([]replication.Record{large})
		if _, err := cl["a"].ConfirmHead(older, nil); !errors.Is(err, replication.ErrUnconfirmed) {
			t.Errorf("got %v for a large head, want ErrUnconfirmed", err)
		}
	})
}

func TestHeadThatIsNotInMemoryIsFetchedByItsKey(t *testing.T) {
	uncached := func(id string, s replication.Store, _ *version.Clock) replication.Store {
		if id == "a" {
			return slowDisk{s}
		}
		return s
	}
	inCluster(t, "ab", setup{store: uncached}, func(t *testing.T, cl cluster) {
		older := record(replication.ZeroHeadKey, "older", at(1))
		newer := record(replication.ZeroHeadKey, "newer", at(2))
		cl["a"].store.Apply([]replication.Record{older})
		cl["b"].store.Apply([]replication.Record{newer})
		if found, err := cl["a"].ConfirmHead(older, nil); err != nil || string(found.Newest.Value) != "newer" {
			t.Errorf("got %+v, %v, want the newer head", found, err)
		}
	})
}
