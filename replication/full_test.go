package replication_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// sick makes the disks of some nodes full or failed. Their peers know it if told is true.
func (cl cluster) sick(told bool, disks map[string]error) {
	for id, err := range disks {
		cl[id].store.FailWrites(err)
		for _, n := range cl {
			if told {
				n.members.changeMember(id, func(m *replication.Member) { m.Disk = replication.DiskOf(err) })
			}
		}
	}
}

// twoOfThree are the ways in which two disks can reject writes.
var twoOfThree = map[string]map[string]error{
	"full":        {"b": replication.ErrDiskFull, "c": replication.ErrDiskFull},
	"failed":      {"b": replication.ErrReadOnly, "c": replication.ErrReadOnly},
	"one of each": {"b": replication.ErrDiskFull, "c": replication.ErrReadOnly},
}

func TestWriteStoresNothingIfTooFewDisksAreWritable(t *testing.T) {
	for name, disks := range twoOfThree {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			cl.put(t, "abc", record("foo", "old", at(-9)))
			if err := cl["a"].Writable(); err != nil {
				t.Errorf("while all is well: %v", err)
			}
			cl.sick(true, disks)
			for id, n := range cl {
				_, err := n.Put(t.Context(), "foo", []byte("new"), "", replication.LevelDefault)
				missed := wantMissed(t, err, "need 2, alive 3, known 3, acks 0, written no")
				if len(missed.Causes) != 2 || missed.Causes[0].Name != "node-b" || missed.Causes[1].Name != "node-c" {
					t.Errorf("causes at %s: got %v, want those of node-b and node-c", id, missed.Causes)
				}
				if n.Writable() == nil {
					t.Errorf("%s says that a write would pass", id)
				}
			}
			synctest.Wait()
			cl.wantHeld(t, "foo", "old", "abc")
			receipt, err := cl["a"].Put(t.Context(), "bar", []byte("new"), "", replication.LevelOne)
			if err != nil {
				t.Errorf("where it can pass: %v", err)
			}
			wantReceipt(t, receipt, "1/3 missing node-b,node-c")
			for _, call := range cl["a"].peers.calls.all() {
				t.Errorf("called %s, whose disk is known to refuse", call)
			}
		})
	}
}

func TestDeletesAreSentToFullDisksButNotToFailedOnes(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abc", record("foo", "old", at(-9)))
		for _, n := range cl {
			n.members.changeMember("b", func(m *replication.Member) { m.Disk = replication.DiskFull })
			n.members.changeMember("c", func(m *replication.Member) { m.Disk = replication.DiskFailed })
		}
		receipt := cl["a"].mustDelete(t, "foo", replication.LevelDefault)
		wantReceipt(t, receipt, "2/3 missing node-c")
		cl.wantHeld(t, "foo", "gone", "ab")
		cl.wantHeld(t, "foo", "old", "c")

		cl.put(t, "abc", record("bar", "old", at(-9)))
		if done, _, err := cl["a"].DeletePrefix(t.Context(), replication.PrefixDeletion{Prefix: "b"}); err != nil || done.Keys != 1 {
			t.Errorf("by prefix: got %+v, %v", done, err)
		}
		cl.wantHeld(t, "bar", "gone", "ab")
	})
}

// The first writes discover the failing disks only after another replica has stored them.
func TestWriteThatDisksRefusedLeavesTheOldValueReadable(t *testing.T) {
	for name, disks := range twoOfThree {
		for _, old := range []string{"old", "nothing"} {
			runInCluster(t, fmt.Sprint(name, ", over ", old), "abc", setup{}, func(t *testing.T, cl cluster) {
				if old != "nothing" {
					cl.put(t, "abc", record("foo", old, at(-9)))
				}
				cl.sick(false, disks)
				_, err := cl["a"].Put(t.Context(), "foo", []byte("new"), "", replication.LevelDefault)
				wantWritten(t, err, replication.WrittenUnknown)
				synctest.Wait()
				cl.wantHeld(t, "foo", "new", "a")
				for _, told := range []bool{false, true} {
					cl.sick(told, disks)
					for _, n := range cl {
						wantReceipt(t, wantRead(t, n, replication.LevelDefault, old), "2/3") // one has something newer
						wantRead(t, n, replication.LevelQuorum, old)
					}
					// A read that must observe the write rejects older records.
					got, _, err := cl["a"].GetWithLocal(t.Context(), "foo", replication.LevelDefault)
					if !errors.As(err, new(*replication.QuorumError)) {
						t.Errorf("with what a has: got %q, %v, want a quorum error", got.Value, err)
					}
				}
				// With space on one more disk, a majority can store the write.
				cl["b"].store.FailWrites(nil)
				cl["a"].members.changeMember("b", func(m *replication.Member) { m.Disk = "" })
				wantRead(t, cl["a"], replication.LevelDefault, "new")
				cl.wantHeld(t, "foo", "new", "ab")
				wantRead(t, cl["c"], replication.LevelDefault, "new")
			})
		}
	}
}

func TestReadDoesNotWaitForADiskThatHangs(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abc", record("foo", "old", at(-9)))
		cl.put(t, "ac", record("foo", "new", at(-8)))
		cl["b"].store.BeforeApply = func([]replication.Record) { time.Sleep(time.Minute) }
		cl["a"].members.changeMember("b", func(m *replication.Member) { m.Disk = replication.DiskHangs })
		began := time.Now()
		wantRead(t, cl["a"], replication.LevelDefault, "new")
		wantTook(t, began, 0)
	})
}

func TestReadFailsInsteadOfReturningTheStaleValueOfAFullDisk(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.put(t, "abc", record("foo", "old", at(-9)))
		cl.put(t, "ac", record("foo", "new", at(-8)))
		cl.sick(true, map[string]error{"b": replication.ErrDiskFull})
		for _, id := range []string{"a", "b"} {
			cl[id].members.live("c", false)
			if got, _, err := cl[id].Get(t.Context(), "foo", replication.LevelDefault); !errors.As(err, new(*replication.QuorumError)) {
				t.Errorf("%s without c, which has what was acknowledged: got %q, %v, want a QuorumError", id, got.Value, err)
			}
		}
	})
}

// fillableStore rejects records that add data while isFull is set, as package disk does.
type fillableStore struct {
	replication.Store
	isFull *atomic.Bool
}

func (s fillableStore) Writable() error {
	if s.isFull.Load() {
		return replication.ErrDiskFull
	}
	return nil
}

func (s fillableStore) Apply(records []replication.Record) (outcomes []replication.Outcome) {
	for _, r := range records {
		if current, _ := s.Lookup(r.Key); s.isFull.Load() && r.Meta().AddsData(current) {
			outcomes = append(outcomes, replication.Outcome{Err: replication.ErrDiskFull})
		} else {
			outcomes = append(outcomes, s.Store.Apply([]replication.Record{r})...)
		}
	}
	return outcomes
}

// withFillableDisks runs a test on three nodes. fill makes all of their disks full.
func withFillableDisks(t *testing.T, with setup, test func(t *testing.T, cl cluster, fill func())) {
	var isFull atomic.Bool
	with.store = func(_ string, s replication.Store, _ *version.Clock) replication.Store {
		return fillableStore{s, &isFull}
	}
	inCluster(t, "abc", with, func(t *testing.T, cl cluster) {
		test(t, cl, func() {
			isFull.Store(true)
			for _, n := range cl {
				n.members.changeMember("abc", func(m *replication.Member) { m.Disk = replication.DiskFull })
			}
		})
	})
}

func TestFullDisksAcceptUpdatesThatAddNoData(t *testing.T) {
	withFillableDisks(t, setup{}, func(t *testing.T, cl cluster, fill func()) {
		cl.put(t, "ab", record("lock", "held", at(-9))) // c was full first
		fill()
		always := func(replication.Meta) bool { return true }
		for id, n := range cl {
			_, err := n.Update(t.Context(), "lock", replication.LevelDefault, func(current replication.Record) (replication.Record, bool) {
				current.Ends, _ = n.ExpiryAfter(time.Hour)
				return current, true
			})
			if err != nil {
				t.Errorf("renewal through %s: %v", id, err)
			}
			for key, value := range map[string]string{"lock": "held by more", "other": ""} {
				_, err = n.PutIf(t.Context(), key, []byte(value), "", replication.LevelDefault, always)
				wantWritten(t, err, replication.WrittenNo)
			}
		}
		if _, err := cl["c"].PutIf(t.Context(), "lock", []byte("free"), "", replication.LevelDefault, always); err != nil {
			t.Errorf("release: %v", err)
		}
		cl.wantHeld(t, "lock", "free", "ab")
	})
}

func TestFullNodeDeletesKeysThatItLacks(t *testing.T) {
	withFillableDisks(t, setup{}, func(t *testing.T, cl cluster, fill func()) {
		cl.put(t, "abc", record("k1", "v", at(-9)))
		cl.put(t, "bc", record("k2", "v", at(-8)))
		fill()
		done, _, err := cl["a"].DeletePrefix(t.Context(), replication.PrefixDeletion{Prefix: "k"})
		if done.Keys != 2 || err != nil {
			t.Errorf("got %d, %v, want 2 keys deleted", done.Keys, err)
		}
		synctest.Wait()
		cl.wantHeld(t, "k1", "gone", "abc")
		cl.wantHeld(t, "k2", "gone", "abc")
	})
}

// A node that missed the deletes would otherwise stay full permanently.
func TestFullNodePullsTombstonesThatFollowValues(t *testing.T) {
	withFillableDisks(t, setup{pageBytes: 1 << 20, pageRecords: 1}, func(t *testing.T, cl cluster, fill func()) {
		cl.put(t, "abc", record("z", "large", at(-9)))
		cl.put(t, "bc", record("a", "does not fit", at(-8)))
		cl.put(t, "bc", tombstone("z", at(-7)))
		fill()
		ctx, stop := context.WithTimeout(t.Context(), 10*time.Second)
		defer stop()
		cl["a"].Run(ctx)
		cl.wantHeld(t, "z", "gone", "a")
		if cl["a"].Replica.Seen().Has(at(-8).Dot) {
			t.Error("the value that was not stored counts as seen")
		}
	})
}
