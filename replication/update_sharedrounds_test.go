package replication_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// appendDot appends a dot to the value of key through n, and returns the values that the function saw.
func (n *node) appendDot(t testing.TB, key string) (saw []string, err error) {
	_, err = n.Update(t.Context(), key, replication.LevelDefault, func(r replication.Record) (replication.Record, bool) {
		saw = append(saw, string(r.Value))
		r.Value = append(slices.Clone(r.Value), '.')
		r.Deleted = false
		return r, true
	})
	return saw, err
}

// inOneRound runs operations concurrently while an earlier one occupies their lane, so that they share
// the next round. The links must have a latency.
func inOneRound(earlier func(), operations ...func()) {
	var running sync.WaitGroup
	defer running.Wait()
	for _, operation := range append([]func(){earlier}, operations...) {
		running.Go(operation)
		synctest.Wait()
	}
}

func TestUpdatesOfDifferentKeysShareTheirMessages(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		cl.spoil("bc", takes(time.Millisecond))
		var updates []func()
		for i := range 50 {
			updates = append(updates, func() {
				if saw, err := a.appendDot(t, fmt.Sprint("k", i)); err != nil || len(saw) != 1 {
					t.Errorf("key %d: got %d calls and %v, want one call", i, len(saw), err)
				}
			})
		}
		inOneRound(updates[0], updates[1:]...)
		synctest.Wait()
		if a.countCalls("fence") != 4 || a.countCalls("write") != 4 {
			t.Errorf("got the calls %v, want a prepare, two writes and a release for each of two rounds", a.peers.calls.all())
		}
		for i := range updates {
			cl.wantHeld(t, fmt.Sprint("k", i), ".", "abc")
		}
	})
}

func TestEachUpdateOfASharedRoundHasItsOwnOutcome(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		cl.spoil("bc", takes(time.Millisecond))
		cl.put(t, "abc", record("current", "new", at(-8)))
		cl.put(t, "a", record("stale", "old", at(-9)))
		cl.put(t, "bc", record("stale", "new", at(-8)))
		cl.put(t, "abc", record("promised", "new", at(-8)))
		for _, id := range []string{"b", "c"} {
			_, _ = cl[id].store.Promise("promised", at(1)) // it does not fail
		}
		update := func(key string, want ...string) func() {
			return func() {
				if saw, err := a.appendDot(t, key); err != nil || !slices.Equal(saw, want) {
					t.Errorf("%s: the function saw %q, error %v, want %q", key, saw, err, want)
				}
			}
		}
		inOneRound(update("earlier", ""),
			update("stale", "old", "new"), update("current", "new"), update("promised", "new", "new"))
		for _, key := range []string{"current", "stale", "promised"} {
			cl.wantHeld(t, key, "new.", "abc")
		}
	})
}

// Only a stores the result. The others have promised a rival, which reads the result from a and builds
// on it. Calling the function again would apply it twice.
func TestSharedUpdateThatARivalBuiltOnIsNotAppliedAgain(t *testing.T) {
	var isDone [3]atomic.Bool
	rival := setup{store: func(id string, s replication.Store, _ *version.Clock) replication.Store {
		return refusingStore{s, func(r replication.Record) {
			if id == "a" || isDone[id[0]-'a'].Swap(true) {
				return
			}
			v := at(1)
			s.PromiseAll([]replication.PromiseRequest{{Key: r.Key, Version: v}})
			s.Apply([]replication.Record{record(r.Key, string(r.Value)+"rival", v)})
		}}
	}}
	inCluster(t, "abc", rival, func(t *testing.T, cl cluster) {
		saw, err := cl["a"].appendDot(t, "k")
		wantWritten(t, err, replication.WrittenUnknown)
		if len(saw) != 1 {
			t.Errorf("the function saw %q, want one call", saw)
		}
		cl.wantHeld(t, "k", ".rival", "bc")
	})
}

func TestSharedUpdateDoesNotRenewAValueThatExpiresDuringItsPrepare(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.putFor(t, "a", "k", "old", 10*time.Millisecond)
		cl.spoil("bc", takes(30*time.Millisecond))
		if saw, err := cl["a"].appendDot(t, "k"); err != nil || !slices.Equal(saw, []string{"old", ""}) {
			t.Errorf("the function saw %q, error %v, want the value and then none", saw, err)
		}
	})
}

// The promises have expired when the machine resumes.
func TestSharedUpdateWritesNothingAfterASuspendDuringItsPrepare(t *testing.T) {
	ahead := new(atomic.Int64)
	inCluster(t, "abc", setup{jumps: ahead}, func(t *testing.T, cl cluster) {
		cl["a"].peers.answered = func(string, string) { ahead.Store(int64(10 * time.Minute)) }
		_, err := cl["a"].appendDot(t, "k")
		wantWritten(t, err, replication.WrittenNo)
		synctest.Wait()
		cl.wantHeld(t, "k", "nothing", "abc")
	})
}

func TestWritesOfASharedRoundKeepTheirLevels(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.spoil("b", takes(time.Millisecond))
		cl.spoil("c", takes(100*time.Millisecond))
		put := func(key string, level replication.Level, want string) func() {
			return func() {
				began := time.Now()
				wantReceipt(t, cl["a"].mustPut(t, key, "v", level), want)
				if took := time.Since(began); level == replication.LevelQuorum && took >= 100*time.Millisecond {
					t.Errorf("%s has waited for c: it took %v", key, took)
				}
			}
		}
		inOneRound(put("earlier", replication.LevelQuorum, "2/3"),
			put("first", replication.LevelQuorum, "2/3"), put("second", replication.LevelAll, "3/3"))
		inOneRound(put("earlier", replication.LevelQuorum, "2/3"),
			put("first", replication.LevelDefault, "3/3"), put("second", replication.LevelQuorum, "2/3"))
	})
}

func TestSharedRoundSendsOnlyTombstonesToAFullDisk(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		a := cl["a"]
		a.members.changeMember("c", func(m *replication.Member) { m.Disk = replication.DiskFull })
		records := []replication.Record{
			{Key: "value1", Value: []byte("v")}, {Key: "deleted", Deleted: true}, {Key: "value2", Value: []byte("v")},
		}
		for i, result := range cl.writeConcurrently(t, records...) {
			want := 3
			if strings.HasPrefix(records[i].Key, "value") {
				want = 2
				cl.wantHeld(t, records[i].Key, "nothing", "c")
			}
			if result.Err != nil || result.Receipt.Acks != want {
				t.Errorf("%s: got %d acknowledgements and %v, want %d", records[i].Key, result.Receipt.Acks, result.Err, want)
			}
		}
		cl.wantHeld(t, "deleted", "gone", "abc")
	})
}

// Only a has the value, as an old copy of a disk does after the others have collected its tombstone.
func TestSharedUpdateUsesOnlyARecordThatAPromiseReports(t *testing.T) {
	inCluster(t, "abc", withSlowDisks("a", 20*time.Millisecond), func(t *testing.T, cl cluster) {
		cl.put(t, "a", record("k", "deleted long ago", at(-9)))
		if _, err := cl["a"].appendDot(t, "k"); err != nil {
			t.Fatal(err)
		}
		cl.wantHeld(t, "k", ".", "abc")
	})
}

// The second update has waited for the key, so a TTL that its first call computed would be too short.
func TestAbandonedTrialIsNotWrittenAndAnOldOneIsRepeated(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.spoil("bc", takes(30*time.Millisecond))
		abandoned := func() {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			_, err := cl["a"].PutIf(ctx, "k", []byte("abandoned"), "", replication.LevelDefault, func(replication.Meta) bool { return true })
			wantWritten(t, err, replication.WrittenNo)
		}
		inOneRound(abandoned, func() {
			if saw, err := cl["a"].appendDot(t, "k"); err != nil || !slices.Equal(saw, []string{"", ""}) {
				t.Errorf("the function saw %q, error %v, want two calls without a value", saw, err)
			}
		})
		cl.wantHeld(t, "k", ".", "abc")
	})
}

func TestTrialIsNotWrittenAfterTheDeadlineOfItsRequest(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		_, err := cl["a"].PutIf(t.Context(), "k", nil, "", replication.LevelDefault, func(replication.Meta) bool {
			time.Sleep(10 * time.Second) // fake time: the process is paused past the deadline
			return true
		})
		wantWritten(t, err, replication.WrittenNo)
		synctest.Wait()
		cl.wantHeld(t, "k", "nothing", "abc")
	})
}

// The roster grows at each point between the promises and the record. The promises of a and b are then
// no majority, so the update must not succeed without more.
func TestSharedUpdateNoticesARosterChangeBetweenItsPhases(t *testing.T) {
	for views := int64(1); ; views++ {
		hasGrown := false
		inCluster(t, "abcde", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			a.members.rosters("abc")
			a.peers.set("bcde", takes(time.Millisecond))
			var left atomic.Int64
			var once sync.Once
			a.peers.answered = func(string, string) { once.Do(func() { left.Store(views) }) }
			a.members.beforeView = func() {
				if left.Add(-1) == 0 && a.countCalls("write") == 0 {
					hasGrown = true
					a.members.rosters("abcde")
				}
			}
			if _, err := a.appendDot(t, "k"); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			calls := a.peers.calls.all()
			isOtherPromise := func(call string) bool { return strings.HasPrefix(call, "fence") && call != calls[0] }
			if hasGrown && !slices.ContainsFunc(calls, isOtherPromise) {
				t.Errorf("the roster grew at view %d, and the calls were %v", views, calls)
			}
		})
		if !hasGrown {
			break
		}
	}
}

func TestUpdatesThatWaitForAKeyKeepNoCopyOfItsValue(t *testing.T) {
	const updates = 100
	liveMiB := func() int {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int(stats.HeapAlloc >> 20)
	}
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl["a"].mustPut(t, "k", strings.Repeat("x", 1<<20), replication.LevelAll)
		cl.spoil("bc", takes(10*time.Millisecond))
		before := liveMiB()
		var running sync.WaitGroup
		defer running.Wait()
		for range updates {
			running.Go(func() {
				cl.mustUpdate(t, "a", func(r replication.Record) (replication.Record, bool) {
					r.Value = slices.Concat(r.Value, []byte("."))
					return r, true
				})
			})
		}
		synctest.Wait()
		if grown := liveMiB() - before; grown > updates/2 {
			t.Errorf("%d queued updates of a 1 MiB value hold %d MiB", updates, grown)
		}
	})
}
