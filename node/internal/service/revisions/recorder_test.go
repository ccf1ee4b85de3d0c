package revisions

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/dbtest"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/lockkey"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/seed"
)

// faultyNode is a cluster of one node. Writes through it are not recorded.
type faultyNode struct {
	*dbtest.Node
	revisionErr error // fails the writes of revisions
	calls       atomic.Int64
	// missed makes the node behind, and is the setting that a majority has. Its first confirmations fail.
	missed              *replication.Record
	failedConfirmations int
}

func (n *faultyNode) Confirm(context.Context, []replication.KeyVersion, int64) ([]replication.Record, []replication.KeyVersion, error) {
	n.calls.Add(1)
	if n.failedConfirmations--; n.failedConfirmations >= 0 {
		return nil, nil, replication.ErrNotReady
	}
	return []replication.Record{*n.missed}, nil, nil
}

func (n *faultyNode) Write(ctx context.Context, w replication.Write) (replication.Receipt, error) {
	n.calls.Add(1)
	if n.revisionErr != nil && replication.IsInternalKey(w.Key) {
		return replication.Receipt{}, n.revisionErr
	}
	return n.Node.Write(ctx, w)
}

func (n *faultyNode) Get(ctx context.Context, key string, l replication.Level) (replication.Record, replication.Receipt, error) {
	n.calls.Add(1)
	return n.Node.Get(ctx, key, l)
}

type fixture struct {
	*Recorder
	t    *testing.T
	node *faultyNode
}

// withRecorder runs a test on a fake clock. History is off at first.
func withRecorder(t *testing.T, test func(f fixture)) {
	synctest.Test(t, func(t *testing.T) {
		n := &faultyNode{Node: dbtest.NewNode(t)}
		s := New(Config{
			Coordinator: n, Replica: n.Replica, Logger: hclog.NewNullLogger(),
			MayBeBehind:  func() bool { return n.missed != nil },
			CheckFeature: func(membership.Feature) error { return nil },
			HasDatabase:  func(context.Context, int) (bool, error) { return false, nil },
		})
		go s.Run(t.Context())
		test(fixture{s, t, n})
	})
}

func (f fixture) must(_ any, err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f fixture) enable(revisions int, age time.Duration) {
	f.t.Helper()
	f.must(f.Enable(f.t.Context(), rule{Prefix: "app/", Revisions: revisions, MaxAgeSeconds: int64(age.Seconds())}))
}

// absent and unknown stand for the states of a key that have no value.
const (
	absent  = "(absent)"
	unknown = "(unknown)"
)

func writeOf(key, value string) replication.Write {
	return replication.Write{Key: key, Value: []byte(value), ContentType: "text/plain", Delete: value == absent, Author: "ann"}
}

// put writes or deletes a key through the recorder, and returns a time after that.
func (f fixture) put(key, value string) time.Time {
	f.t.Helper()
	f.must(f.Write(f.t.Context(), writeOf(key, value)))
	return instant()
}

// instant returns a time that no write is close to.
func instant() time.Time {
	time.Sleep(time.Second)
	defer time.Sleep(time.Second)
	return time.Now()
}

func (f fixture) update(key string, change func(*replication.Record)) {
	f.t.Helper()
	f.must(f.Update(f.t.Context(), key, replication.LevelDefault, func(r replication.Record) (replication.Record, bool) {
		change(&r)
		return r, true
	}))
}

func (f fixture) purgeTombstones() {
	for key, v := range f.replica.Store.Tombstones() {
		f.must(f.replica.Store.Drop(key, v))
	}
}

func (f fixture) valueAt(key string, at time.Time) string {
	f.t.Helper()
	record, err := f.ValueAt(f.t.Context(), key, at)
	switch {
	case errors.Is(err, errkind.ErrNotCovered):
		return unknown
	case errors.Is(err, replication.ErrNotFound):
		return absent
	}
	f.must(nil, err)
	return string(record.Value)
}

func (f fixture) want(key string, at time.Time, want string) {
	f.t.Helper()
	if got := f.valueAt(key, at); got != want {
		f.t.Errorf("%s %v ago: got %s, want %s", key, time.Since(at), got, want)
	}
}

func (f fixture) wantRevisions(key string, want int) []client.Revision {
	f.t.Helper()
	history, err := f.History(f.t.Context(), key)
	if err != nil || len(history.Revisions) != want {
		f.t.Fatalf("%s: got %+v, %v, want %d revisions", key, history, err, want)
	}
	return history.Revisions
}

// statesAt returns the states under app/, which it reads in small pages.
func (f fixture) statesAt(at time.Time) map[string]client.PastState {
	f.t.Helper()
	states := make(map[string]client.PastState)
	for span := (replication.Span{Prefix: "app/", Limit: 2}); ; {
		page, err := f.StatesAt(f.t.Context(), span, at)
		f.must(nil, err)
		for _, state := range page.States {
			if _, isRepeated := states[state.Key]; isRepeated {
				f.t.Errorf("%s is listed twice", state.Key)
			}
			states[state.Key] = state
		}
		if span.After = page.Next; span.After == "" {
			return states
		}
	}
}

// Without faults, every time is covered. With them, a time may be unknown, but no state is wrong.
func TestValueAtMatchesAModel(t *testing.T) {
	long := "app/" + strings.Repeat("%C3%A9", 40)
	keys := []string{"app/a", "app/a/-/1", "app/a-b", long + "1", long + "2"}
	for run := range seed.Series(40) {
		withRecorder(t, func(f fixture) {
			dice := rand.New(rand.NewPCG(run, 0))
			hasFaults := run%4 != 0
			now := make(map[string]string)
			for i, key := range keys {
				if now[key] = absent; i%2 == 0 {
					now[key] = "old"
					f.must(f.node.Write(f.t.Context(), writeOf(key, "old")))
				}
			}
			if f.enable(1000, 0); hasFaults {
				f.enable(2+dice.IntN(8), time.Duration(30+dice.IntN(200))*time.Second)
			}
			past := map[time.Time]map[string]string{instant(): maps.Clone(now)}
			for step := range 50 {
				f.applyRandomWrite(dice, now, keys[dice.IntN(len(keys))], fmt.Sprint(step), hasFaults)
				past[instant()] = maps.Clone(now)
				if step%10 == 9 {
					f.compare(past, now, hasFaults)
				}
			}
		})
	}
}

// applyRandomWrite changes the cluster and the model in the same way.
func (f fixture) applyRandomWrite(dice *rand.Rand, model map[string]string, key, value string, hasFaults bool) {
	ctx := f.t.Context()
	kinds := 8
	if hasFaults {
		kinds = 13
	}
	exists := model[key] != absent
	switch kind := dice.IntN(kinds); {
	case kind == 0:
		f.purgeTombstones()
		return
	case kind == 1:
		_, _, err := f.DeletePrefix(ctx, replication.PrefixDeletion{Prefix: key})
		f.must(nil, err)
		for other := range model {
			if strings.HasPrefix(other, key) {
				model[other] = absent
			}
		}
		return
	case kind == 2:
		value = absent
	case kind == 3 && exists: // a new version of the same value
		f.must(f.UpdateUnbatched(ctx, key, replication.LevelDefault,
			func(r replication.Record) (replication.Record, bool) { return r, true }))
		return
	case kind == 8 && exists:
		f.update(key, func(r *replication.Record) { r.Value = []byte(value) })
		model[key] = value
		return
	case kind == 9: // the node crashes before it records the write
		_, err := f.preserve(ctx, key, replication.LevelDefault, false)
		f.must(nil, err)
		f.must(f.node.Write(ctx, writeOf(key, value)))
		model[key] = value
		return
	case kind == 10:
		f.node.revisionErr = replication.ErrDiskFull
		defer func() { f.node.revisionErr = nil }()
		value = absent
	case kind == 11:
		f.Shrink(ctx, "app/a", func() int64 { return 1 })
		return
	case kind == 12:
		f.must(f.Erase(ctx, key))
		return
	}
	f.must(f.Write(ctx, writeOf(key, value)))
	model[key] = value
}

func (f fixture) compare(past map[time.Time]map[string]string, now map[string]string, hasFaults bool) {
	f.t.Helper()
	for _, at := range slices.SortedFunc(maps.Keys(past), time.Time.Compare) {
		values := past[at]
		states := f.statesAt(at)
		for key, want := range values {
			got := f.valueAt(key, at)
			if got != want && (got != unknown || !hasFaults) {
				f.t.Fatalf("%s %v ago: got %s, want %s", key, time.Since(at), got, want)
			}
			state := states[key]
			if got != unknown && state.Changed != (want != now[key]) || got == unknown && state.Covered {
				f.t.Fatalf("%s %v ago: got %+v for %s, which is %s now", key, time.Since(at), state, want, now[key])
			}
			if value := state.Value(); state.Changed && want != absent && string(value.Data) != want {
				f.t.Fatalf("%s %v ago: got %s, want %s", key, time.Since(at), value.Data, want)
			}
		}
	}
}

func TestConcurrentWritesKeepTheChain(t *testing.T) {
	withRecorder(t, func(f fixture) {
		f.enable(1000, 0)
		want := map[time.Time]string{instant(): absent}
		for round := range 5 {
			var writers sync.WaitGroup
			for i := range 8 {
				writers.Go(func() { f.must(f.Write(f.t.Context(), writeOf("app/k", fmt.Sprint(round, i)))) })
			}
			writers.Wait()
			current, _ := f.replica.Store.Get("app/k")
			want[instant()] = string(current.Value)
		}
		for at, value := range want {
			f.want("app/k", at, value)
		}
		for _, r := range f.wantRevisions("app/k", 40) {
			if r.Gap || r.Author != "ann" {
				t.Errorf("got %+v, want an author and no gap", r)
			}
		}
	})
}

func TestAValueFromBeforeTheHistoryIsCovered(t *testing.T) {
	withRecorder(t, func(f fixture) {
		before := instant()
		f.put("app/kept", "old")
		written := f.put("app/changed", "old")
		f.enable(0, 0)
		f.put("app/changed", "new")
		f.put("app/added", "new")
		f.want("app/kept", written, "old")
		f.want("app/changed", written, "old")
		for _, key := range []string{"app/kept", "app/changed", "app/added", "app/never"} {
			f.want(key, before, unknown)
		}
	})
}

func TestCountersLocksAndTTLsAreNeitherRecordedNorRolledBack(t *testing.T) {
	withRecorder(t, func(f fixture) {
		ctx := f.t.Context()
		f.enable(0, 0)
		keys := []string{"app/counter", "app/state.lock", "app/heartbeat"}
		empty := instant()
		for _, key := range keys {
			f.put(key, "0")
		}
		zero := instant()
		for _, key := range keys {
			f.put(key, "1")
		}
		lock := replication.Write{Key: keys[1], Value: []byte(`{"ID":"a"}`), ContentType: lockkey.ContentType}
		for range 3 {
			f.update(keys[0], func(r *replication.Record) { r.Value = append(slices.Clone(r.Value), '0') })
			f.must(f.Write(ctx, lock))
			f.must(f.Write(ctx, replication.Write{Key: keys[2], TTL: time.Hour}))
		}
		for _, at := range []time.Time{empty, zero} {
			for key, state := range f.statesAt(at) {
				if !state.Changed || !state.Protected || state.Reason == "" {
					t.Errorf("%s: got %+v, want it to be protected", key, state)
				}
			}
		}
		f.put(keys[1], absent)
		f.put(keys[2], absent)
		for _, key := range keys {
			f.wantRevisions(key, 2)
		}
	})
}

func TestAnOldValueThatExpiresIsNotTakenForAbsent(t *testing.T) {
	withRecorder(t, func(f fixture) {
		f.put("app/k", "old")
		f.enable(0, 0)
		at := instant()
		f.must(f.Write(f.t.Context(), replication.Write{Key: "app/k", TTL: time.Second}))
		time.Sleep(time.Minute)
		f.want("app/k", at, unknown)
		_, _, _ = f.Get(f.t.Context(), "app/k", replication.LevelQuorum) // writes the tombstone
		f.purgeTombstones()
		f.put("app/k", "new")
		f.want("app/k", at, unknown)
	})
}

func TestAWriteWithoutARevisionIsNotAcknowledged(t *testing.T) {
	withRecorder(t, func(f fixture) {
		ctx := f.t.Context()
		f.put("app/old", "1")
		f.enable(0, 0)
		f.put("app/a", "1")
		f.put("app/b", "1")
		f.node.revisionErr = replication.ErrClosed
		for _, w := range []replication.Write{writeOf("app/new", "1"), writeOf("app/a", absent)} {
			if _, err := f.Write(ctx, w); err == nil || !errkind.MayHaveTakenEffect(err) {
				t.Errorf("%s: got %v, want an unknown outcome", w.Key, err)
			}
		}
		if _, _, err := f.DeletePrefix(ctx, replication.PrefixDeletion{Prefix: "app/b"}); err == nil {
			t.Error("a delete by prefix succeeded")
		}
		if _, err := f.Write(ctx, writeOf("app/old", "2")); errkind.MayHaveTakenEffect(err) {
			t.Errorf("got %v, want a rejection, because the old value would be lost", err)
		}
		f.want("app/old", time.Now(), "1")
		f.node.revisionErr = nil
		f.put("app/new", "2")
		if found := f.wantRevisions("app/new", 2)[1]; found.Author != "" || !found.Gap {
			t.Errorf("got %+v, want a gap and no author", found)
		}
	})
}

func TestRunTrimsByCountAndAge(t *testing.T) {
	withRecorder(t, func(f fixture) {
		f.enable(3, time.Hour)
		var times []time.Time
		for i := range 5 {
			times = append(times, f.put("app/k", fmt.Sprint(i)))
		}
		existed := f.put("app/gone", "1")
		f.put("app/gone", absent)
		f.wantRevisions("app/k", 3)
		f.want("app/k", times[1], unknown)
		f.want("app/k", times[2], "2")
		time.Sleep(59 * time.Minute)
		f.wantRevisions("app/k", 3)
		time.Sleep(3 * time.Minute)
		f.purgeTombstones()
		f.wantRevisions("app/k", 1) // the age of a value counts from its replacement
		f.wantRevisions("app/gone", 0)
		f.want("app/k", times[4], "4")
		f.want("app/gone", existed, unknown)
		f.want("app/gone", time.Now().Add(-time.Minute), absent)
	})
}

func TestShrinkDeletesTheRevisionsThatWereReplacedFirst(t *testing.T) {
	withRecorder(t, func(f fixture) {
		f.enable(0, 0)
		for _, key := range []string{"app/x/a", "app/y/a", "app/x/b", "app/y/a", "app/x/b", "app/x/a"} {
			f.put(key, "v")
		}
		if !f.Shrink(f.t.Context(), "app/x/", func() int64 { return 1 }) {
			t.Error("no byte was freed")
		}
		f.wantRevisions("app/x/a", 2)
		f.wantRevisions("app/x/b", 1)
		if f.Shrink(f.t.Context(), "app/x/", func() int64 { return 1 << 30 }) {
			t.Error("three revisions have freed a GiB")
		}
		f.wantRevisions("app/x/a", 0)
		f.wantRevisions("app/y/a", 2)
	})
}

func TestDisableDeletesOnlyTheRevisionsOfItsPrefix(t *testing.T) {
	withRecorder(t, func(f fixture) {
		ctx := f.t.Context()
		f.enable(0, 0)
		f.must(f.Enable(ctx, rule{Prefix: "apple"}))
		for i := range 2*trimBatch + 1 {
			f.must(f.Write(ctx, writeOf(fmt.Sprint("app/", i), "v")))
		}
		f.put("apple", "v")
		if _, err := f.Disable(ctx, "app"); !errors.Is(err, errkind.ErrNoResource) {
			t.Errorf("a wider prefix: got %v", err)
		}
		if done, err := f.Disable(ctx, "app/"); done.Deleted != 2*trimBatch+1 || err != nil {
			t.Errorf("got %+v, %v", done, err)
		}
		// A node that has missed the change records another write.
		f.must(nil, f.record(revision{Key: "app/late", version: longestVersion}, replication.LevelDefault))
		time.Sleep(2 * sweepInterval)
		if left := f.node.StoredKeys(replication.HistoryPrefix); len(left) != 1 {
			t.Errorf("got %q, want the revision of apple", left)
		}
	})
}

func TestKeysWithoutHistoryCauseNoFurtherRequests(t *testing.T) {
	withRecorder(t, func(f fixture) {
		f.enable(0, 0)
		before := f.node.calls.Load()
		f.put("other", "1")
		f.put("app", absent)
		if got := f.node.calls.Load() - before; got != 2 {
			t.Errorf("got %d requests for two writes", got)
		}
	})
}

func TestANodeThatHasMissedTheSettingRecordsItsWrites(t *testing.T) {
	for failures := range 2 {
		withRecorder(t, func(f fixture) {
			f.node.failedConfirmations = failures
			f.node.missed = &replication.Record{
				Key: SettingKey("c"), Version: longestVersion, Value: []byte(`[{"prefix":"app/","revisions":20}]`),
			}
			f.must(f.Write(f.t.Context(), writeOf("app/k", "1")))
			before := f.node.calls.Load()
			f.must(f.Write(f.t.Context(), writeOf("other", "1")))
			if got := f.node.calls.Load() - before; got != 1 {
				t.Errorf("got %d requests, want the write to reuse the confirmation", got)
			}
			f.wantRevisions("app/k", 1)
		})
	}
}
