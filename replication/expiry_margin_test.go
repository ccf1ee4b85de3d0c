package replication_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/seed"
)

// lookups are the ways in which a request can see the key k. Each reports whether it did.
var lookups = map[string]func(t *testing.T, cl cluster, id string) bool{
	"get": func(t *testing.T, cl cluster, id string) bool {
		return cl.shows(t, id, "k", replication.LevelDefault) != "gone"
	},
	"get at level one": func(t *testing.T, cl cluster, id string) bool {
		return cl.shows(t, id, "k", replication.LevelOne) != "gone"
	},
	"list": func(t *testing.T, cl cluster, id string) bool { return cl.lists(t, id, replication.LevelDefault) > 0 },
	"update that writes": func(t *testing.T, cl cluster, id string) (exists bool) {
		_, err := cl[id].Update(t.Context(), "k", replication.LevelDefault, func(current replication.Record) (replication.Record, bool) {
			exists = len(current.Value) > 0
			return current, true
		})
		if err != nil {
			t.Error(err)
		}
		return exists
	},
	"condition that fails": func(t *testing.T, cl cluster, id string) bool {
		_, err := cl[id].PutIf(t.Context(), "k", nil, "", replication.LevelDefault, func(replication.Meta) bool { return false })
		failed, ok := errors.AsType[*replication.ConditionError](err)
		if !ok {
			t.Fatalf("got %v, want a ConditionError", err)
		}
		return !failed.Current.Deleted
	},
}

// measureClocks runs the nodes until they have measured each other's clocks.
func (cl cluster) measureClocks(t *testing.T) {
	t.Helper()
	cl.run(t)
	time.Sleep(8 * time.Second)
}

// A request sees a value until its expiry time and never afterwards. A request that arrives right
// after the expiry time waits for the margin.
func TestRequestAfterTheExpiryTimeWaitsForTheMargin(t *testing.T) {
	const ms = time.Millisecond
	for name, row := range map[string]struct {
		ids         string
		skew        map[string]time.Duration
		prepare     func(t *testing.T, cl cluster)
		least, most time.Duration // of the wait
	}{
		"one node":    {ids: "a", prepare: func(t *testing.T, cl cluster) { cl.measureClocks(t) }, most: 5 * ms},
		"two nodes":   {ids: "ab", prepare: func(t *testing.T, cl cluster) { cl.measureClocks(t) }, most: 5 * ms},
		"three nodes": {ids: "abc", prepare: func(t *testing.T, cl cluster) { cl.measureClocks(t) }, most: 5 * ms},
		"a clock is behind": {
			ids: "abc", skew: map[string]time.Duration{"c": -80 * ms},
			prepare: func(t *testing.T, cl cluster) { cl.measureClocks(t) }, least: 80 * ms, most: 85 * ms,
		},
		"a node has been down for ten minutes": {ids: "abc", most: 10 * ms, prepare: func(t *testing.T, cl cluster) {
			cl.spoil("c", refuses)
			cl["a"].syncer(t)
			cl["b"].syncer(t)
			time.Sleep(10 * time.Minute)
		}},
		"the clocks were never measured": {ids: "abc", least: 500 * ms, most: 505 * ms, prepare: func(*testing.T, cluster) {}},
		"the measurements are old": {ids: "abc", least: 500 * ms, most: 505 * ms, prepare: func(t *testing.T, cl cluster) {
			_, stop := cl["a"].catchUp()
			time.Sleep(8 * time.Second)
			stop()
			time.Sleep(5 * time.Second)
		}},
	} {
		runInCluster(t, name, row.ids, setup{skew: row.skew}, func(t *testing.T, cl cluster) {
			row.prepare(t, cl)
			for how, sees := range lookups {
				ends := time.UnixMilli(cl.putFor(t, "a", "k", "v", 50*ms).ExpiresAt)
				time.Sleep(time.Until(ends) - ms)
				if !sees(t, cl, "a") || !time.Now().Before(ends) {
					t.Errorf("%s: the value is not returned immediately 1 ms before its expiry time", how)
				}
				time.Sleep(time.Until(ends))
				if sees(t, cl, "a") {
					t.Errorf("%s: sees the value at its expiry time", how)
				}
				if waited := time.Since(ends); waited < max(row.least, ms) || waited > row.most {
					t.Errorf("%s: waited for %v, want %v to %v", how, waited, row.least, row.most)
				}
			}
		})
	}
}

// With random skews, latencies and a partitioned node, the measured margin keeps both guarantees.
func TestMeasuredMarginExpiresNothingEarlyAndRevivesNothing(t *testing.T) {
	for seed := range seed.Series(30) {
		dice := rand.New(rand.NewPCG(seed, 1))
		upTo := func(most time.Duration) time.Duration { return time.Duration(dice.Int64N(int64(most))) }
		skew := make(map[string]time.Duration)
		for _, id := range []string{"a", "b", "c"} {
			skew[id] = upTo(60 * time.Millisecond)
		}
		runInCluster(t, fmt.Sprint("seed ", seed), "abc", setup{skew: skew}, func(t *testing.T, cl cluster) {
			for _, id := range []string{"a", "b", "c"} {
				cl.spoil(id, takes(upTo(3*time.Millisecond)))
			}
			cl.measureClocks(t)
			const ttl = 20 * time.Second
			earliest := time.Now().Add(ttl - ttl/5000) // clocks are assumed to drift by up to 200 ppm
			cl.putFor(t, string("abc"[dice.IntN(3)]), "k", "v", ttl)
			if seed%2 == 0 {
				time.Sleep(time.Second)
				cl.spoil("c", refuses)
				cl["c"].peers.set("ab", refuses)
			}
			var mu sync.Mutex // guards gone
			var gone time.Time
			var clients sync.WaitGroup
			for range 100 {
				at, id := earliest.Add(upTo(200*time.Millisecond)-70*time.Millisecond), string("abc"[dice.IntN(3)])
				level := []replication.Level{replication.LevelOne, replication.LevelQuorum}[dice.IntN(2)]
				clients.Go(func() {
					time.Sleep(time.Until(at))
					_, _, err := cl[id].Get(t.Context(), "k", level)
					mu.Lock()
					defer mu.Unlock()
					switch isGone := errors.Is(err, replication.ErrNotFound); {
					case err == nil && !gone.IsZero() && at.After(gone):
						t.Errorf("%s returns the value at level %v, %v after it was reported gone", id, level, at.Sub(gone))
					case isGone && time.Now().Before(earliest):
						t.Errorf("%s reports the value gone %v early", id, time.Until(earliest))
					case isGone && gone.IsZero():
						gone = time.Now()
					}
				})
			}
			clients.Wait()
		})
	}
}

// A value keeps its TTL although the node that wrote it, with a clock that was behind, is gone.
func TestValueFromASlowClockDoesNotExpireEarlyWithoutItsWriter(t *testing.T) {
	inCluster(t, "abc", setup{skew: map[string]time.Duration{"c": -100 * time.Millisecond}}, func(t *testing.T, cl cluster) {
		cl.measureClocks(t)
		earliest := time.Now().Add(20*time.Second - 4*time.Millisecond) // less 200 ppm
		cl.putFor(t, "c", "k", "v", 20*time.Second)
		cl.spoil("c", refuses)
		time.Sleep(time.Until(earliest) - 90*time.Millisecond)
		if got := cl.shows(t, "a", "k", replication.LevelQuorum); got != "gone" || time.Now().Before(earliest) {
			t.Errorf("got %s %v after the TTL has passed, want gone and no earlier", got, time.Since(earliest))
		}
	})
}

// The majority does not wait for a node that it cannot measure. That node has to stop serving the
// value from its own store in time, even if its clock is behind.
func TestPartitionedNodeAllowsForClocksThatAreAhead(t *testing.T) {
	inCluster(t, "abc", setup{skew: map[string]time.Duration{"c": -100 * time.Millisecond}}, func(t *testing.T, cl cluster) {
		cl.measureClocks(t)
		ends := time.UnixMilli(cl.putFor(t, "a", "k", "v", 7*time.Minute).ExpiresAt) // until the floor has caught up
		time.Sleep(time.Millisecond)
		cl.spoil("c", refuses)
		cl["c"].peers.set("ab", refuses)
		cl["c"].Replica.Time.Correct(0) // c follows its own clock, as if it had never been corrected
		time.Sleep(time.Until(ends) - 150*time.Millisecond)
		if got := cl.shows(t, "c", "k", replication.LevelOne); got != "v" {
			t.Errorf("150 ms before the expiry time, c: got %s, want v", got)
		}
		time.Sleep(time.Until(ends))
		if got := cl.shows(t, "a", "k", replication.LevelQuorum); got != "gone" || time.Since(ends) > 50*time.Millisecond {
			t.Errorf("a: got %s after %v, want gone within 50 ms", got, time.Since(ends))
		}
		if got := cl.shows(t, "c", "k", replication.LevelOne); got != "unknown" {
			t.Errorf("after a has reported it gone, c: got %s, want unknown", got)
		}
	})
}

// NTP steps clocks by less than half a second, which the cluster time follows. That must not shorten
// the TTL of values written before, during or after the step.
func TestSmallClockStepExpiresNothingEarly(t *testing.T) {
	for _, clusterIDs := range [][2]string{{"a", "a"}, {"ab", "a"}, {"abc", "a"}, {"abc", "ab"}, {"abc", "abc"}} {
		for _, step := range []time.Duration{400 * time.Millisecond, -400 * time.Millisecond} {
			ids, jumping, jumps := clusterIDs[0], clusterIDs[1], new(atomic.Int64)
			runInCluster(t, fmt.Sprintf("%s of %s by %v", jumping, ids, step), ids, setup{jumps: jumps, jumping: jumping}, func(t *testing.T, cl cluster) {
				cl.measureClocks(t)
				time.AfterFunc(5*time.Second, func() { jumps.Store(int64(step)) })
				var clients sync.WaitGroup
				for i := range 100 {
					key, ttl := fmt.Sprint("k", i), []time.Duration{300 * time.Millisecond, 20 * time.Second}[i%2]
					writer, reader := string(ids[i/2%len(ids)]), string(ids[(i/2+1)%len(ids)])
					cl.putFor(t, writer, key, "v", ttl)
					earliest := time.Now().Add(ttl)
					clients.Go(func() {
						time.Sleep(ttl - 450*time.Millisecond)
						for cl.shows(t, reader, key, replication.LevelDefault) == "v" {
							time.Sleep(20 * time.Millisecond)
						}
						if late := time.Since(earliest); late < 0 || late > time.Second {
							t.Errorf("%s with TTL %v is gone %v after its expiry time", key, ttl, late)
						}
					})
					time.Sleep(400 * time.Millisecond)
				}
				clients.Wait()
				if off := cl["a"].Replica.Time.Now().Sub(cl["a"].now()); jumping == ids && off.Abs() > time.Millisecond {
					t.Errorf("the cluster time differs from the wall clock by %v", off)
				}
			})
		}
	}
}

// A renewal that was decided before the expiry time may reach the replicas between a read's lookup
// and its tombstone. The key then never ceased to exist.
func TestReadDoesNotReportARenewedValueGone(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		first := cl.putFor(t, "a", "k", "v", time.Second)
		time.Sleep(1600 * time.Millisecond)
		renewed := record("k", "renewed", first.Version)
		renewed.Version.Wall += int64(time.Second)
		renewed.Version.Dot = at(1).Dot
		cl["a"].peers.answered = func(what, _ string) {
			if what == "lookup" {
				cl.put(t, "bc", renewed)
			}
		}
		if got := cl.shows(t, "a", "k", replication.LevelQuorum); got != "renewed" {
			t.Errorf("got %s, want renewed", got)
		}
	})
}

// A key that is constantly rewritten with a TTL shorter than the margin is inside the margin all
// the time. Requests still wait for about one margin only.
func TestKeyThatKeepsExpiringStarvesNoRequest(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		ctx, stop := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		defer writer.Wait()
		defer stop()
		writer.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				cl.putFor(t, "b", "k", "v", time.Millisecond)
			}
		})
		for how, sees := range lookups {
			time.Sleep(110 * time.Millisecond)
			began := time.Now()
			if sees(t, cl, "a"); time.Since(began) > 1100*time.Millisecond {
				t.Errorf("%s took %v", how, time.Since(began))
			}
		}
	})
}

func TestRequestThatWaitsForTheMarginCanBeCanceled(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.putFor(t, "a", "k", "v", time.Second)
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		began := time.Now()
		if record, _, err := cl["a"].Get(ctx, "k", replication.LevelQuorum); !errors.Is(err, context.DeadlineExceeded) || record.Value != nil {
			t.Errorf("got %q, %v; want no value and the context's error", record.Value, err)
		}
		wantTook(t, began, 100*time.Millisecond)
	})
}
