package replication_test

import (
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

func TestBackupIgnoresLaterWritesAndCollectedTombstones(t *testing.T) {
	const keys = 5 * replication.MaxSpan
	for _, changes := range []int{0, keys / 10, 3 * keys} {
		random := rand.New(rand.NewPCG(1, uint64(changes)))
		n := newCluster(t, "a", setup{})["a"]
		want := make(map[string]string)
		v := at(1)
		change := func(values map[string]string) {
			v = version.Version{Wall: v.Timestamp.Wall + 1, Dot: v.Dot}
			v.Dot.Counter++
			key := fmt.Sprint("key", random.IntN(keys))
			if random.IntN(3) > 0 {
				values[key] = fmt.Sprint(v.Dot.Counter)
				written(t, n, record(key, values[key], v))
				return
			}
			delete(values, key)
			written(t, n, tombstone(key, v))
			if _, err := n.store.Drop(key, v); err != nil {
				t.Fatal(err)
			}
		}
		for range keys {
			change(want)
		}
		b, _, err := n.Backup(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		later := make(map[string]string)
		for range changes {
			change(later)
		}
		if count, err := b.CountKeys(); err != nil || count != uint64(len(want)) {
			t.Errorf("counted %d keys, %v, want %d", count, err, len(want))
		}
		if got := valuesInBackup(t, b.Records(t.Context()), func() { change(later) }); !maps.Equal(got, want) {
			t.Errorf("after %d changes, the %d values differ from the %d at the start", changes, len(got), len(want))
		}
		b.Close()
	}
}

func valuesInBackup(t *testing.T, records iter.Seq2[replication.Record, error], each func()) map[string]string {
	values := make(map[string]string)
	for r, err := range records {
		if err != nil {
			t.Fatal(err)
		}
		values[r.Key] = string(r.Value)
		each()
	}
	return values
}

func TestBackupHasRenamedValuesWhoseWritesArriveOutOfOrder(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abc", record("old1", "first", at(1)))
		cl.put(t, "abc", record("old2", "second", at(2)))
		// Node a lacks a write, so that the backup has to wait.
		cl.put(t, "bc", record("other", "x", at(3)))
		time.AfterFunc(time.Second, func() {
			cl.put(t, "bc", record("new1", "first", at(4)))
			written(t, cl["a"], tombstone("old1", at(5)))
			written(t, cl["a"], record("other", "x", at(3)))
		})
		time.AfterFunc(3*time.Second, func() {
			cl.put(t, "bc", record("new2", "second", at(6)))
			written(t, cl["a"], tombstone("old2", at(7)))
			written(t, cl["a"], record("new1", "first", at(4)))
		})
		s, _ := backedUp(t, cl["a"])
		wantKeys(t, s, "new1=first", "old1 gone", "old2=second", "other=x")
	})
}
