package replication_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// syncingStore has a disk that syncs one batch of records or promises at a time.
type syncingStore struct {
	replication.Store
	latency *atomic.Int64 // of one sync, in nanoseconds
	busy    chan struct{}
}

func withSyncLatency(latency *atomic.Int64) setup {
	return setup{store: func(_ string, s replication.Store, _ *version.Clock) replication.Store {
		return syncingStore{s, latency, make(chan struct{}, 1)}
	}}
}

func (s syncingStore) Apply(records []replication.Record) []replication.Outcome {
	defer s.occupyDisk()()
	return s.Store.Apply(records)
}

func (s syncingStore) PromiseAll(requests []replication.PromiseRequest) []replication.Outcome {
	defer s.occupyDisk()()
	return s.Store.PromiseAll(requests)
}

func (s syncingStore) occupyDisk() (release func()) {
	s.busy <- struct{}{}
	time.Sleep(time.Duration(s.latency.Load()))
	return func() { <-s.busy }
}

// measureLease takes a lease for a coordinator that dies, and returns how long a rival has to wait for it.
func measureLease(t *testing.T, r *replication.Replica) time.Duration {
	t.Helper()
	return measureLeaseOf(t, r, 1001)
}

func measureLeaseOf(t *testing.T, r *replication.Replica, origin uint64) time.Duration {
	t.Helper()
	holder, rival := at(60), at(61)
	holder.Origin, rival.Origin = origin, 1002
	began := time.Now()
	if _, err := r.HandlePromise(replication.PromiseRequest{Key: "k", Version: holder}); err != nil {
		t.Fatal(err)
	}
	for ; time.Since(began) < replication.DefaultTimeout; time.Sleep(10 * time.Millisecond) {
		_, err := r.HandlePromise(replication.PromiseRequest{Key: "k", Version: rival})
		if !errors.Is(err, replication.ErrFenced) {
			break
		}
	}
	return time.Since(began)
}

func TestLeaseDurationFollowsTheWriteLatency(t *testing.T) {
	type writes struct {
		count   int
		latency time.Duration
	}
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		before []writes
		want   time.Duration
	}{
		"fast disk":           {[]writes{{30, 5 * ms}}, 250 * ms},
		"slow disk":           {[]writes{{30, 100 * ms}}, 800 * ms},
		"very slow disk":      {[]writes{{30, 900 * ms}}, 2000 * ms},
		"one stall":           {[]writes{{1, time.Minute}}, 500 * ms},
		"disk that recovered": {[]writes{{30, 900 * ms}, {10, 5 * ms}}, 250 * ms},
	} {
		var latency atomic.Int64
		runInCluster(t, name, "a", withSyncLatency(&latency), func(t *testing.T, cl cluster) {
			for _, w := range c.before {
				latency.Store(int64(w.latency))
				for range w.count {
					cl["a"].Replica.Write([]replication.Record{record("other", "v", at(-9))})
				}
			}
			latency.Store(0)
			if got := measureLease(t, cl["a"].Replica); got != c.want {
				t.Errorf("the lease lasted %v, want %v", got, c.want)
			}
		})
	}
}

func TestLeaseDurationFollowsTheRoundTrip(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		toB, toC time.Duration
		holder   string
		want     time.Duration
	}{
		"a peer":                        {120 * ms, 120 * ms, "b", 610 * ms},
		"this node":                     {120 * ms, 200 * ms, "a", 610 * ms},
		"a far peer":                    {10 * ms, 200 * ms, "c", 850 * ms},
		"a near peer beside a far peer": {10 * ms, 200 * ms, "b", 280 * ms},
		"very long links":               {700 * ms, 700 * ms, "b", 2000 * ms},
	} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			cl.spoil("b", takes(c.toB))
			cl.spoil("c", takes(c.toC))
			cl["a"].monitor(t)
			time.Sleep(3 * time.Second)
			if got := measureLeaseOf(t, cl["a"].Replica, cl[c.holder].origin); got != c.want {
				t.Errorf("the lease lasted %v, want %v", got, c.want)
			}
		})
	}
}

// As on a busy machine, some messages are late. The rounds then outlast the minimum lease.
func TestContendedUpdatesSucceedOnLongLinks(t *testing.T) {
	for _, roundTrip := range []time.Duration{120 * time.Millisecond, 200 * time.Millisecond} {
		runInCluster(t, roundTrip.String(), "abc", setup{}, func(t *testing.T, cl cluster) {
			oneWay := func(ctx context.Context) error { return takes(roundTrip/2 + rand.N(30*time.Millisecond))(ctx) }
			cl.spoil("abc", oneWay)
			for _, n := range cl {
				n.peers.lost = func(ctx context.Context, _, _ string) error { return oneWay(ctx) }
			}
			cl.run(t)
			time.Sleep(3 * time.Second) // the nodes measure their distances
			const increments = 30
			var clients sync.WaitGroup
			for id := range cl {
				clients.Go(func() {
					for range increments {
						time.Sleep(rand.N(2 * roundTrip))
						cl.increment(t, id)
					}
				})
			}
			clients.Wait()
			if got, want := cl.increment(t, "a"), len(cl)*increments+1; got != want {
				t.Errorf("the counter is %d, want %d", got, want)
			}
		})
	}
}

func TestADistantProposerKeepsItsPlaceInTheQueue(t *testing.T) {
	const roundTrip = 120 * time.Millisecond
	for name, row := range map[string]struct {
		key   string
		pause time.Duration
		want  error
	}{
		"until its retry":   {"k", roundTrip, replication.ErrFenced},
		"not if it is dead": {"k", 2 * roundTrip, nil},
		"not for a head":    {headKey, roundTrip, nil},
	} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			cl.spoil("bc", takes(roundTrip))
			cl["a"].monitor(t)
			time.Sleep(3 * time.Second)
			send := func(id string, request replication.PromiseRequest, want error) {
				t.Helper()
				request.Key = row.key
				request.Version.Origin = cl[id].origin
				if _, err := cl["a"].Replica.HandlePromise(request); !errors.Is(err, want) {
					t.Fatalf("%s got %v, want %v", id, err, want)
				}
			}
			send("a", replication.PromiseRequest{Version: at(4)}, nil)
			send("b", replication.PromiseRequest{Version: at(5), Queues: true}, replication.ErrFenced)
			send("a", replication.PromiseRequest{Version: at(4), Releases: true}, nil)
			time.Sleep(row.pause)
			send("a", replication.PromiseRequest{Version: at(6)}, row.want)
		})
	}
}

func TestAProposerWaitsForTheLeaseOfTheArbiter(t *testing.T) {
	for name, leased := range map[string]bool{"lease": true, "promise without a lease, as after a restart": false} {
		runInCluster(t, name, "abc", setup{}, func(t *testing.T, cl cluster) {
			cl.put(t, "abc", record("k", "v", at(-9)))
			cl.spoil("c", takes(time.Millisecond)) // a is the arbiter of k, and replies first
			promise := cl["a"].store.PromiseAll
			if leased {
				promise = cl["a"].Replica.PromiseAll
			}
			rival := at(1)
			rival.Origin = 1001
			if err := promise([]replication.PromiseRequest{{Key: "k", Version: rival}})[0].Err; err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			receipt, err := cl["b"].PutIf(t.Context(), "k", nil, "", replication.LevelQuorum, func(replication.Meta) bool { return true })
			if err != nil {
				t.Fatal(err)
			}
			took, isAbove := time.Since(began), receipt.Version.Compare(rival) > 0
			if (took >= 250*time.Millisecond) != leased || isAbove != leased {
				t.Errorf("took %v and wrote %v; want it to wait and to outbid %v: %t", took, receipt.Version, rival, leased)
			}
		})
	}
}

// A contended round on these disks takes longer than the minimum lease. If the lease expired during a
// round, the next proposer would overtake it.
func TestContendedUpdatesSucceedOnSlowDisks(t *testing.T) {
	var latency atomic.Int64
	latency.Store(int64(150 * time.Millisecond))
	inCluster(t, "abc", withSyncLatency(&latency), func(t *testing.T, cl cluster) {
		cl.spoil("abc", takes(time.Millisecond))
		for range 10 {
			cl["a"].mustPut(t, "k", "0", replication.LevelAll)
		}
		const increments = 10
		var clients sync.WaitGroup
		for id := range cl {
			clients.Go(func() {
				for range increments {
					cl.increment(t, id)
				}
			})
		}
		clients.Wait()
		cl.wantHeld(t, "k", strconv.Itoa(len(cl)*increments), "abc")
	})
}

func TestAPrepareThatOvertakesItsReleaseDoesNotSkipTheQueue(t *testing.T) {
	for name, row := range map[string]struct {
		hasWritten, hasRival, isRetry bool
		want                          error
	}{
		"the next update": {hasWritten: true, hasRival: true, want: replication.ErrFenced},
		"no rival":        {hasWritten: true},
		"a retry":         {hasWritten: true, hasRival: true, isRetry: true},
		"an unused turn":  {hasRival: true},
	} {
		runInCluster(t, name, "a", setup{}, func(t *testing.T, cl cluster) {
			r := cl["a"].Replica
			prepare := func(ballot version.Version, queues bool, want error) {
				t.Helper()
				_, err := r.HandlePromise(replication.PromiseRequest{Key: "k", Version: ballot, Queues: queues})
				if !errors.Is(err, want) {
					t.Fatalf("got %v, want %v", err, want)
				}
			}
			prepare(at(1), false, nil)
			if row.hasRival {
				rival := at(2)
				rival.Origin++
				prepare(rival, true, replication.ErrFenced)
			}
			if row.hasWritten {
				if err := r.Write([]replication.Record{record("k", "v", at(1))})[0].Err; err != nil {
					t.Fatal(err)
				}
			}
			prepare(at(3), row.isRetry, row.want)
		})
	}
}

func TestARejectedLargeRecordLengthensTheLeasesOfItsKey(t *testing.T) {
	const large = replication.LargeMessage
	const usual = 250 * time.Millisecond
	for name, row := range map[string]struct {
		key        string
		size       int
		isAccepted bool
		age, want  time.Duration
	}{
		"large":           {key: "k", size: large, want: time.Second},
		"a late retry":    {key: "k", size: large, age: 4 * time.Second, want: time.Second},
		"after the retry": {key: "k", size: large, age: replication.RequestTimeout, want: usual},
		"small":           {key: "k", size: large - 1, want: usual},
		"accepted":        {key: "k", size: large, isAccepted: true, want: usual},
		"another key":     {key: "other", size: large, want: usual},
	} {
		runInCluster(t, name, "a", setup{}, func(t *testing.T, cl cluster) {
			a := cl["a"]
			if !row.isAccepted {
				if _, err := a.store.Promise(row.key, at(2)); err != nil {
					t.Fatal(err)
				}
			}
			written := replication.Record{Key: row.key, Version: at(1), Value: make([]byte, row.size)}
			if err := a.Replica.Write([]replication.Record{written})[0].Err; (err == nil) != row.isAccepted {
				t.Fatalf("the write returned %v", err)
			}
			time.Sleep(row.age)
			if got := measureLease(t, a.Replica); got != row.want {
				t.Errorf("the lease lasted %v, want %v", got, row.want)
			}
		})
	}
}

// As on a busy machine, the large head takes longer to build than the minimum lease lasts.
func TestSmallCommitsDoNotStarveALargeOne(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		cl.spoil("abc", takes(time.Millisecond))
		commit := func(id string, size int, delay time.Duration) error {
			next := func(replication.Record) (replication.Record, bool) {
				time.Sleep(delay)
				return replication.Record{Value: make([]byte, size)}, true
			}
			_, err := cl[id].UpdateHead(t.Context(), headKey, new(replication.Series), next)
			return err
		}
		var isDone atomic.Bool
		var rival sync.WaitGroup
		defer rival.Wait()
		defer isDone.Store(true)
		rival.Go(func() {
			for !isDone.Load() {
				_ = commit("a", 1, 10*time.Millisecond) // it may be overtaken too
			}
		})
		time.Sleep(100 * time.Millisecond)
		if err := commit("b", replication.LargeMessage, 400*time.Millisecond); err != nil {
			t.Error(err)
		}
	})
}

func TestAProposerThatStopsRetryingReleasesTheArbiter(t *testing.T) {
	inCluster(t, "abc", setup{}, func(t *testing.T, cl cluster) {
		arbiter, proposer, third := headRoles(cl)
		proposer.leaseHeadToRival(t)
		third.leaseHeadToRival(t)
		errStop := errors.New("stop")
		series := replication.Series{CheckRetry: func(elapsed time.Duration) error {
			if elapsed < 50*time.Millisecond {
				return nil
			}
			return errStop
		}}
		next := func(replication.Record) (replication.Record, bool) {
			return replication.Record{Value: []byte("v")}, true
		}
		if _, err := proposer.UpdateHead(t.Context(), headKey, &series, next); !errors.Is(err, errStop) {
			t.Fatalf("got %v, want %v", err, errStop)
		}
		time.Sleep(10 * time.Millisecond)
		if _, err := arbiter.Replica.HandlePromise(replication.PromiseRequest{Key: headKey, Version: at(60)}); err != nil {
			t.Errorf("the arbiter rejects the next proposer: %v", err)
		}
	})
}
