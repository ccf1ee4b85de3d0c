package replication_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

func TestWritesOfOneCallLeaveTogetherAndEndEachByItself(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		sizes := make(map[string]*list[int])
		for id, n := range cl {
			given := new(list[int])
			sizes[id], n.store.BeforeApply = given, func(records []replication.Record) { given.add(len(records)) }
		}
		cl["a"].mustPut(t, "deleted", "bar", replication.LevelAll)
		ends := time.Now().Add(time.Hour).UnixMilli()
		got := cl["a"].WriteAll(t.Context(), []replication.Record{
			{Key: "written", Value: []byte("bar"), Ends: ends}, {Key: "no key"}, {Key: "deleted", Deleted: true},
		}, replication.LevelAll)
		for i, want := range []error{nil, replication.ErrBadKey, nil} {
			if !errors.Is(got[i].Err, want) || want == nil && got[i].Receipt.Acks != 3 {
				t.Errorf("write %d: got %v from %d replicas, want %v", i, got[i].Err, got[i].Receipt.Acks, want)
			}
		}
		if got[0].Receipt.ExpiresAt != ends {
			t.Errorf("the value expires at %d, want %d", got[0].Receipt.ExpiresAt, ends)
		}
		cl.wantHeld(t, "written", "bar", "abc")
		cl.wantHeld(t, "deleted", "gone", "abc")
		for id, given := range sizes {
			if got, want := given.all(), []int{1, 2}; !slices.Equal(got, want) {
				t.Errorf("node %s was given %v writes at a time, want %v", id, got, want)
			}
		}
	})
}

func TestReadsOfOneCallBeginTogetherAndEndEachByItself(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abc", record("everywhere", "bar", at(-9)))
		cl.put(t, "bc", record("elsewhere", "zoo", at(-9)))
		cl.spoil("bc", takes(5*time.Millisecond))
		began := time.Now()
		got := cl["a"].GetAll(t.Context(), []string{"everywhere", "nothing", "no key", "elsewhere"}, replication.LevelQuorum)
		took := time.Since(began)
		for i, want := range []struct {
			value string
			err   error
		}{{"bar", nil}, {"", replication.ErrNotFound}, {"", replication.ErrBadKey}, {"zoo", nil}} {
			if string(got[i].Record.Value) != want.value || !errors.Is(got[i].Err, want.err) {
				t.Errorf("read %d: got %q and %v, want %q and %v", i, got[i].Record.Value, got[i].Err, want.value, want.err)
			}
		}
		if want := 15 * time.Millisecond; took != want { // a round for all, then a lookup and a fetch for the key that differs
			t.Errorf("took %v, want %v", took, want)
		}
	})
}

// Each request detects a silent replica independently.
func TestRequestsOfOneCallWaitForASilentReplicaSideBySide(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.peers.answers = func(string, time.Time) bool { return true } // to others: it stays live
		cl.spoil("b", freezes)
		keys, records := make([]string, 200), make([]replication.Record, 200)
		for i := range keys {
			keys[i] = fmt.Sprint("key", i)
			records[i].Key = keys[i]
		}
		began := time.Now()
		for name, results := range map[string]func() []replication.Result{
			"writes": func() []replication.Result { return a.WriteAll(t.Context(), records, replication.LevelDefault) },
			"reads":  func() []replication.Result { return a.GetAll(t.Context(), keys, replication.LevelDefault) },
		} {
			for i, got := range results() {
				if got.Err != nil && !errors.Is(got.Err, replication.ErrNotFound) {
					t.Fatalf("%s: %d: %v", name, i, got.Err)
				}
			}
		}
		if took := time.Since(began); took > 3*replication.DefaultSilence {
			t.Errorf("took %v", took)
		}
	})
}
