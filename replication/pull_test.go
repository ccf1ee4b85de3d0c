package replication_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/storetest"
	"github.com/protocol7/snakes/replication/version"
)

// paging is the size of pages, 0 for the default.
type paging struct{ bytes, records int }

// offersOf returns the replica of node a in the cluster abc, backed by store.
func offersOf(t *testing.T, store replication.Store, with paging) *replication.Replica {
	t.Helper()
	return offersAmong(t, newMembers("a", "abc"), store, with)
}

func offersAmong(t *testing.T, members *members, store replication.Store, with paging) *replication.Replica {
	t.Helper()
	o := made(t, replication.Config{
		Store: store, State: new(states), Members: members, Peers: new(peers), Clock: version.NewClock(nil, version.Timestamp{}), Origin: 1,
	}).Replica
	paginate(o, with.bytes, with.records)
	return o
}

func open(t *testing.T, o *replication.Replica, from string, theirs *seen.Set) replication.Pull {
	t.Helper()
	pull, err := o.OpenPull(from, theirs)
	if err != nil {
		t.Fatal(err)
	}
	return pull
}

// pages returns the keys of each page of a pull, and whether one was incomplete.
func pages(t *testing.T, o *replication.Replica, pull replication.Pull) (keys []string, incomplete bool) {
	t.Helper()
	for from := uint64(0); ; {
		page, err := o.NextPage(pull.ID, from)
		if err != nil {
			t.Fatal(err)
		}
		var on []string
		for _, r := range page.Records {
			on = append(on, r.Key)
		}
		keys = append(keys, strings.Join(on, ","))
		incomplete = incomplete || page.Incomplete
		if page.Next == 0 {
			return keys, incomplete
		}
		if page.Next <= from {
			t.Fatalf("after page %d comes page %d", from, page.Next)
		}
		from = page.Next
	}
}

func TestPullPagesContainMissingRecordsWithinTheirLimits(t *testing.T) {
	fill := func() *storetest.Memory {
		store := new(storetest.Memory)
		for i, size := range []int{10, 5000, 10, 300, 300, 300, 10} {
			store.Apply([]replication.Record{record(fmt.Sprintf("k%d", i), strings.Repeat("x", size), at(i+1))})
		}
		return store
	}
	few, all := seen.Of(at(1).Dot, at(6).Dot, at(7).Dot), fill().Seen()
	for name, row := range map[string]struct {
		with   paging
		theirs *seen.Set
		want   []string
	}{
		"all on one":         {paging{}, new(seen.Set), []string{"k0,k1,k2,k3,k4,k5,k6"}},
		"some":               {paging{}, few, []string{"k1,k2,k3,k4"}},
		"nothing":            {paging{}, all, []string{""}},
		"by number":          {paging{records: 3}, new(seen.Set), []string{"k0,k1,k2", "k3,k4,k5", "k6"}},
		"number that fits":   {paging{records: 2}, few, []string{"k1,k2", "k3,k4"}},
		"by size":            {paging{bytes: 1000}, new(seen.Set), []string{"k0", "k1", "k2,k3,k4", "k5,k6"}},
		"too large for any":  {paging{bytes: 1}, few, []string{"k1", "k2", "k3", "k4"}},
		"size ends the last": {paging{bytes: 5100}, few, []string{"k1", "k2,k3,k4"}},
	} {
		t.Run(name, func(t *testing.T) {
			store := fill()
			o := offersOf(t, store, row.with)
			pull := open(t, o, "b", row.theirs)
			got, incomplete := pages(t, o, pull)
			if !slices.Equal(got, row.want) || incomplete {
				t.Errorf("got %q, incomplete %v, want %q", got, incomplete, row.want)
			}
			keys := 0
			for _, page := range got {
				keys += len(strings.FieldsFunc(page, func(c rune) bool { return c == ',' }))
			}
			if pull.Keys != uint64(keys) || !pull.Seen.Equal(store.Seen()) {
				t.Errorf("pull offers %d keys of %v, want %d of %v", pull.Keys, pull.Seen, keys, store.Seen())
			}
		})
	}
}

func TestPullPageHasCurrentRecordsAndCanBeRetried(t *testing.T) {
	store := new(storetest.Memory)
	store.Apply([]replication.Record{record("a", "old", at(1)), record("b", "old", at(2)), record("c", "old", at(3))})
	o := offersOf(t, store, paging{records: 2})
	pull := open(t, o, "b", new(seen.Set))
	store.Apply([]replication.Record{tombstone("b", at(4)), record("bb", "new", at(5)), record("c", "new", at(6))})
	for range 2 {
		page, err := o.NextPage(pull.ID, 2)
		if err != nil || page.Next != 0 || len(page.Records) != 1 || page.Records[0].Version != at(6) {
			t.Errorf("last page: got %v, %v, want c at %v", page, err, at(6))
		}
		page, err = o.NextPage(pull.ID, 0)
		if err != nil || page.Next != 2 || len(page.Records) != 2 || page.Records[1].Version != at(4) {
			t.Errorf("first page: got %v, %v, want b at %v last", page, err, at(4))
		}
	}
	if pull.Seen.Has(at(6).Dot) {
		t.Error("the pull's seen set grew with later writes")
	}
	if _, err := o.NextPage(pull.ID, 4); err == nil || errors.Is(err, replication.ErrPullGone) {
		t.Errorf("page from beyond the end: got %v, want an error", err)
	}
}

// meddled is a store that lets a test intervene between two calls of the replica.
type meddled struct {
	replication.Store
	between func()
}

func (m *meddled) once() {
	if between := m.between; between != nil {
		m.between = nil
		between()
	}
}

func (m *meddled) Seen() *seen.Set {
	defer m.once()
	return m.Store.Seen()
}

func (m *meddled) Lacking(theirs *seen.Set) ([]string, bool) {
	defer m.once()
	return m.Store.Lacking(theirs)
}

func TestWriteWhileAPullIsOpenedIsOfferedOrNotInItsSeenSet(t *testing.T) {
	store := new(storetest.Memory)
	store.Apply([]replication.Record{record("a", "old", at(1))})
	o := offersOf(t, &meddled{store, func() { store.Apply([]replication.Record{record("b", "new", at(2))}) }}, paging{})
	pull := open(t, o, "b", new(seen.Set))
	got, _ := pages(t, o, pull)
	if pull.Seen.Has(at(2).Dot) && got[0] != "a,b" {
		t.Errorf("the pull's seen set is %v, but offered is only %s", pull.Seen, got[0])
	}
}

func TestUnreadableRecordsMakeAPullIncomplete(t *testing.T) {
	for name, spoil := range map[string]func(s *storetest.Memory){
		"damaged before": func(s *storetest.Memory) { s.Damage("k1") },
		"damaged all":    func(s *storetest.Memory) { s.Damage("k0"); s.Damage("k1"); s.Damage("k2") },
		"damaged last":   func(s *storetest.Memory) { s.Damage("k2") },
	} {
		for _, when := range []string{"opened", "asked for pages"} {
			t.Run(name+" it was "+when, func(t *testing.T) {
				store := new(storetest.Memory)
				for i := range 3 {
					store.Apply([]replication.Record{record(fmt.Sprintf("k%d", i), "v", at(i+1))})
				}
				o := offersOf(t, store, paging{records: 1})
				if when == "opened" {
					spoil(store)
				}
				pull := open(t, o, "b", new(seen.Set))
				spoil(store)
				if got, incomplete := pages(t, o, pull); !incomplete {
					t.Errorf("got pages %q for complete", got)
				}
			})
		}
	}
	t.Run("gone", func(t *testing.T) {
		store := &forgetful{Memory: new(storetest.Memory)}
		store.Apply([]replication.Record{tombstone("k0", at(1)), tombstone("k1", at(2)), tombstone("k2", at(3))})
		o := offersOf(t, store, paging{})
		pull := open(t, o, "b", new(seen.Set))
		store.gone = "k1"
		if got, incomplete := pages(t, o, pull); !incomplete || got[0] != "k0,k2" {
			t.Errorf("got page %q, incomplete %v, want k0,k2 and incomplete", got, incomplete)
		}
	})
}

// forgetful is a store that has dropped one record.
type forgetful struct {
	*storetest.Memory
	gone string
}

func (f *forgetful) Get(key string) (replication.Record, error) {
	if key == f.gone {
		return replication.Record{}, replication.ErrNotFound
	}
	return f.Memory.Get(key)
}

func (f *forgetful) Cached(string) (record replication.Record, cached bool, err error) { return }

// The requesting node may not know yet that the peer is not synced.
func TestUnsyncedNodeRejectsPeerReadsAndPromises(t *testing.T) {
	members, store := newMembers("a", "abc"), new(storetest.Memory)
	store.Apply([]replication.Record{record("k", "v", at(1))})
	o := offersAmong(t, members, store, paging{})
	for _, synced := range []bool{false, true} {
		members.synced("a", synced)
		_, pull := o.OpenPull("b", new(seen.Set))
		_, lookup := o.Lookup("k")
		_, list := o.Range(replication.Span{Limit: 1})
		_, promise := o.HandlePromise(replication.PromiseRequest{Key: "k", Version: at(2)})
		for what, err := range map[string]error{"pull": pull, "lookup": lookup, "list": list, "promise": promise} {
			if errors.Is(err, replication.ErrNotReady) == synced || synced && err != nil {
				t.Errorf("%s, synced %t: got %v, want ErrNotReady if it is not", what, synced, err)
			}
		}
	}
}

func TestOpenPullsAreLimitedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := offersOf(t, new(storetest.Memory), paging{})
		gone := func(pull replication.Pull) bool {
			_, err := o.NextPage(pull.ID, 0)
			if err != nil && !errors.Is(err, replication.ErrPullGone) {
				t.Fatal(err)
			}
			return err != nil
		}
		first := open(t, o, "b", new(seen.Set))
		second := open(t, o, "b", new(seen.Set))
		if !gone(first) || gone(second) {
			t.Error("a node has another pull than the one it opened last")
		}
		var others []replication.Pull
		for i := range 15 {
			time.Sleep(time.Second)
			others = append(others, open(t, o, fmt.Sprint(i), new(seen.Set)))
		}
		if gone(second) { // which makes it the one used last
			t.Error("16 pulls are too many")
		}
		open(t, o, "c", new(seen.Set))
		if !gone(others[0]) || gone(others[1]) || gone(second) {
			t.Error("not the longest idle pull gave way to a new one")
		}
		time.Sleep(140 * time.Second) // the longest page and the pause after it
		if gone(others[5]) {
			t.Error("a pull was closed while its page could still be in transfer")
		}
		time.Sleep(20 * time.Second)
		if gone(others[5]) || !gone(others[6]) {
			t.Error("not the idle pull is gone after its timeout, or another one is")
		}
	})
}

func TestPullDoesNotSurviveARestart(t *testing.T) {
	store := new(storetest.Memory)
	pull := open(t, offersOf(t, store, paging{}), "b", new(seen.Set))
	again := offersOf(t, store, paging{})
	open(t, again, "c", new(seen.Set))
	if _, err := again.NextPage(pull.ID, 0); !errors.Is(err, replication.ErrPullGone) {
		t.Errorf("got %v, want ErrPullGone", err)
	}
}

// A tombstone can be collected between the opening of a pull and the request for its page. The pull
// is then incomplete, and the next one does not repeat the records that have arrived.
func TestPullInterruptedByAPurgeCompletesOnRetry(t *testing.T) {
	store := new(storetest.Memory)
	for i, key := range []string{"a", "b", "c"} {
		store.Apply([]replication.Record{record(key, "v", at(i+1))})
	}
	store.Apply([]replication.Record{tombstone("b", at(5))})
	o := offersOf(t, store, paging{records: 1})
	theirs := new(storetest.Memory)
	take := func(meanwhile func()) (offered int, incomplete bool) {
		pull := open(t, o, "b", theirs.Seen())
		meanwhile()
		for from := uint64(0); ; {
			page, err := o.NextPage(pull.ID, from)
			if err != nil {
				t.Fatal(err)
			}
			theirs.Apply(page.Records)
			incomplete = incomplete || page.Incomplete
			if from = page.Next; from == 0 {
				return int(pull.Keys), incomplete
			}
		}
	}
	pushedAndCollected := func() {
		theirs.Apply([]replication.Record{tombstone("b", at(5))})
		if gone, err := store.Drop("b", at(5)); !gone || err != nil {
			t.Fatal(gone, err)
		}
	}
	if offered, incomplete := take(pushedAndCollected); offered != 3 || !incomplete {
		t.Errorf("first pull: %d offered, incomplete %v, want 3 of which one is gone", offered, incomplete)
	}
	if offered, incomplete := take(func() {}); offered != 0 || incomplete {
		t.Errorf("second pull: %d offered, incomplete %v, want nothing left", offered, incomplete)
	}
}

// dropping is a store that drops a tombstone just before Lacking runs.
type dropping struct {
	replication.Store
	drop func()
}

func (s dropping) Lacking(remote *seen.Set) ([]string, bool) {
	s.drop()
	return s.Store.Lacking(remote)
}

// A pull must report a tombstone that was collected while it was being opened. Otherwise the
// receiver could resurrect the key.
func TestPullReportsATombstonePurgedWhileItOpens(t *testing.T) {
	cl := make(cluster)
	cl = newCluster(t, "a", setup{store: func(_ string, s replication.Store, _ *version.Clock) replication.Store {
		return dropping{s, func() { cl["a"].forget(t, "k", at(1)) }}
	}})
	cl.put(t, "a", tombstone("k", at(1)))
	pull, err := cl["a"].Replica.OpenPull("b", new(seen.Set))
	if err != nil || !pull.Collected.Has(at(1).Dot) {
		t.Errorf("got %+v, %v, want the tombstone among those collected", pull, err)
	}
}
