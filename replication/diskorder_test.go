package replication_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/seen"
	"github.com/protocol7/snakes/replication/version"
)

// All sleeps in this file advance the fake clock.

const orderedKeys = 3000

// reversedStore has its records on disk in descending key order.
type reversedStore struct {
	scratchStore
	keys               []string
	sortTime, readTime time.Duration
	gets, adjacent     atomic.Int64
}

func valueOfKey(key string) string { return strings.Repeat(key, 100) }

func newReversedStore(sortTime time.Duration) *reversedStore {
	s := &reversedStore{sortTime: sortTime, keys: []string{replication.HeadPrefix + "9"}}
	for i := 1; i < orderedKeys; i++ {
		s.keys = append(s.keys, fmt.Sprintf("k%04d", i))
	}
	for i, key := range s.keys {
		s.Apply([]replication.Record{record(key, valueOfKey(key), at(i+1))})
	}
	return s
}

func (s *reversedStore) DiskOrder(ctx context.Context, keys []string) (order []int32) {
	select {
	case <-ctx.Done():
		return nil
	case <-time.After(s.sortTime):
	}
	for i := range slices.Backward(keys) {
		order = append(order, int32(i))
	}
	return order
}

func (s *reversedStore) ReadAdjacent(keys []string) { s.adjacent.Add(int64(len(keys))) }

func (s *reversedStore) CreateStaging(int64) (replication.Scratch, error) {
	return &s.file, s.Writable()
}

func (s *reversedStore) Get(key string) (replication.Record, error) {
	s.gets.Add(1)
	time.Sleep(s.readTime)
	return s.Memory.Get(key)
}

// sourceForNewNode returns node a, whose peer b is not synced.
func sourceForNewNode(t *testing.T, store replication.Store) *replication.Replica {
	members := newMembers("a", "abc")
	members.synced("b", false)
	return offersAmong(t, members, store, paging{})
}

func pulledKeys(t *testing.T, source *replication.Replica, pull replication.Pull) []string {
	all, _ := pages(t, source, pull)
	return strings.Split(strings.Join(all, ","), ",")
}

func TestFullCopyIsServedInDiskOrder(t *testing.T) {
	for _, sortTime := range []time.Duration{0, 15 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			store := newReversedStore(sortTime)
			source := sourceForNewNode(t, store)
			pull := open(t, source, "b", new(seen.Set))
			got := pulledKeys(t, source, pull)
			if !slices.Equal(slices.Sorted(slices.Values(got)), store.keys) {
				t.Fatalf("got %d keys, want each of %d once", len(got), orderedKeys)
			}
			if !slices.Equal(got, pulledKeys(t, source, pull)) {
				t.Error("a position has moved after it was served")
			}
			slices.Reverse(got[200:])
			if got[0] != store.keys[0] || !slices.IsSorted(got[200:]) || store.adjacent.Load() == 0 {
				t.Error("want the head first, and the later keys in disk order with shared requests")
			}
			if !slices.IsSorted(pulledKeys(t, source, open(t, source, "c", new(seen.Set)))) {
				t.Error("a synced node did not receive the keys in order")
			}
		})
	}
}

func TestSlowSourceSendsShortPages(t *testing.T) {
	for _, sortTime := range []time.Duration{0, 24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			store := newReversedStore(sortTime)
			store.readTime = 50 * time.Millisecond
			source := sourceForNewNode(t, store)
			began := time.Now()
			page, err := source.NextPage(open(t, source, "b", new(seen.Set)).ID, 0)
			if took := time.Since(began); err != nil || page.Next == 0 || took > 5*time.Second {
				t.Errorf("got %d keys and %v after %v, want progress in half of the timeout", page.Next, err, took)
			}
			time.Sleep(time.Hour) // the pull expires, which must end the sort
		})
	}
}

func TestBackupIsCompleteDespiteStagingFailures(t *testing.T) {
	for _, event := range []string{"none", "overwrite", "late write", "slow", "no space", "no memory", "lost", "corrupt"} {
		t.Run(event, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { backUpWithStaging(t, event) })
		})
	}
}

// The keys fit into the memory limit, but the read-ahead for their values would not.
func TestBackupDoesNotStageMoreThanThePageCacheCanServe(t *testing.T) {
	const valueSize = 4 << 10
	for limit, wantStaged := range map[int64]bool{orderedKeys * valueSize / 8: true, orderedKeys * valueSize / 32: false} {
		synctest.Test(t, func(t *testing.T) {
			store := newReversedStore(0)
			for i, key := range store.keys {
				store.Apply([]replication.Record{record(key, strings.Repeat("v", valueSize), at(orderedKeys+i+1))})
			}
			node := made(t, replication.Config{
				Store: store, State: new(states), Members: newMembers("a", "a"), Peers: new(peers), Origin: 1,
				Clock: version.NewClock(nil, version.Timestamp{}), StagingBytes: limit,
			})
			backup, err := node.BackupLocal()
			if err != nil {
				t.Fatal(err)
			}
			defer backup.Close()
			for _, err := range backup.Records(t.Context()) {
				if err != nil {
					t.Fatal(err)
				}
			}
			if staged := store.adjacent.Load(); wantStaged != (staged > 0) {
				t.Errorf("with %d bytes, got %d staged values, want some: %t", limit, staged, wantStaged)
			}
		})
	}
}

func backUpWithStaging(t *testing.T, event string) {
	store := newReversedStore(map[string]time.Duration{"slow": time.Hour}[event])
	store.isFull.Store(event == "no space")
	node := made(t, replication.Config{
		Store: store, State: new(states), Members: newMembers("a", "a"), Peers: new(peers), Origin: 1,
		Clock: version.NewClock(nil, version.Timestamp{}), StagingBytes: map[string]int64{"no memory": 1000}[event],
	})
	backup, err := node.BackupLocal()
	if err != nil {
		t.Fatal(err)
	}
	defer backup.Close()
	newer := record("k2000", "newer", at(2*orderedKeys))
	var keys []string
	for r, err := range backup.Records(t.Context()) {
		want := valueOfKey(r.Key)
		if event == "late write" && r.Key == newer.Key {
			want = "newer"
		}
		if err != nil || string(r.Value) != want {
			t.Fatalf("got %.20q and %v for %s", r.Value, err, r.Key)
		}
		if keys = append(keys, r.Key); len(keys) > 1 {
			continue
		}
		store.gets.Store(0)
		switch event {
		case "overwrite":
			node.Replica.Write([]replication.Record{newer})
		case "late write": // it was in flight when the snapshot was frozen
			store.Apply([]replication.Record{newer})
		case "lost":
			store.file.data = nil
		case "corrupt":
			store.file.data[5000]++
		}
	}
	synctest.Wait()
	if !slices.Equal(keys, store.keys) {
		t.Errorf("got %d keys, want all %d in order", len(keys), orderedKeys)
	}
	wantStaged := event == "none" || event == "overwrite" || event == "late write"
	if gets := store.gets.Load(); wantStaged != (gets <= 2) {
		t.Errorf("got %d reads in key order, want staged values: %t", gets, wantStaged)
	}
	if len(store.file.data) > 0 && !store.file.isClosed.Load() {
		t.Error("the staging file remains")
	}
}
