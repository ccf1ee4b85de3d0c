//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	lockContenders = 200
	lockHoldTime   = 10 * time.Millisecond
	heldLocks      = 2000
	// writersBesideLocks clients each pause for up to maxWritePause between their writes.
	writersBesideLocks = 6
	maxWritePause      = 20 * time.Millisecond
	crowdWatches       = 5000
	// changePause is the pause between the delivery of a change and the next write.
	changePause = 30 * time.Millisecond
	// crowdTimeout limits a workload beyond its duration.
	crowdTimeout = 2 * time.Minute
)

const crowdsText = `
Each client has its own connection to one of three servers. Contenders wait for the lock again after each turn.
Held locks have a TTL of 15 s, and are renewed every 5 s.
Delivery counts from the start of a write until a watch has its value. etcd is called over gRPC.`

// crowdClient is one client of one server.
type crowdClient interface {
	put(ctx context.Context, key string) error
	lock(ctx context.Context, name string) (unlock func(context.Context) error, err error)
	// hold acquires a lock with the default TTL, calls onHeld, and renews the lock until ctx is done.
	hold(ctx context.Context, name string, onHeld func()) error
	// watch calls onEvent once the watch has started, and after each change. It always returns an error.
	watch(ctx context.Context, key string, onEvent func()) error
	close()
}

// measureCrowds measures locks and watches with many clients, on one system at a time.
func (b *bench) measureCrowds(ctx context.Context, binary string, rivals []rival) (*table, error) {
	t := &table{header: []string{"work", "system", "result"}}
	own := rival{name: "snakes", program: binary, newSystem: func(dir string) (*system, error) {
		return newSnakes("snakes", binary, dir, nil)
	}}
	var errs []error
	for _, r := range append([]rival{own}, rivals...) {
		if r.program != "" && r.name != "valkey" {
			errs = append(errs, b.addCrowdRows(ctx, t, r))
		}
	}
	return t, errors.Join(errs...)
}

func (b *bench) addCrowdRows(ctx context.Context, t *table, r rival) error {
	dir, err := os.MkdirTemp(b.dir, "crowds")
	if err != nil {
		return err
	}
	s, err := r.newSystem(dir)
	if err != nil {
		return err
	}
	defer s.close()
	if err := s.start(ctx); err != nil {
		return err
	}
	for _, w := range []struct {
		name    string
		clients int
		run     func(context.Context, []crowdClient) (string, error)
	}{
		{"watches of their own keys, median delivery", crowdWatches, b.deliveryTo(crowdWatches)},
		{"watches of one key, median delivery", crowdWatches, b.deliveryTo(1)},
		{"contenders for one lock, turns per second", lockContenders, b.turnsOf(0)},
		{"contenders that hold it for 10 ms, turns per second", lockContenders, b.turnsOf(lockHoldTime)},
		{"client of a lock, turns per second", 1, b.turnsOf(0)},
		{"held locks, p99 of PUT", heldLocks, b.writeBesideLocks},
	} {
		name := formatCount(float64(w.clients)) + " " + w.name
		if !b.chosen.MatchString(name) {
			continue
		}
		clients, err := newCrowd(s, w.clients)
		if err != nil {
			return err
		}
		limited, cancel := context.WithTimeout(ctx, b.duration+crowdTimeout)
		result, err := w.run(limited, clients)
		cancel()
		for _, c := range clients {
			c.close()
		}
		if err != nil {
			return fmt.Errorf("%s: %s: %w", r.name, name, err)
		}
		t.addRow(name, r.name, result)
		b.logProgress("%s | %s | %s", name, r.name, result)
	}
	return nil
}

// writeBesideLocks returns the p99 latency of writes while each client holds its own lock.
func (b *bench) writeBesideLocks(ctx context.Context, clients []crowdClient) (string, error) {
	var holders, writers sync.WaitGroup
	defer holders.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	held := make(chan time.Time, len(clients))
	for i, c := range clients {
		holders.Go(func() { cancel(c.hold(ctx, "held"+strconv.Itoa(i), func() { held <- time.Now() })) })
		awaitArrivals(ctx, held, 1, time.Now())
	}
	_ = sleepFor(ctx, lockRenewal) // until the rate of renewals is steady; ctx is checked below
	end := time.Now().Add(b.duration)
	took := make([]latencies, writersBesideLocks)
	for i := range took {
		writers.Go(func() {
			for time.Now().Before(end) && sleepFor(ctx, rand.N(maxWritePause)) == nil {
				began := time.Now()
				if err := clients[i].put(ctx, "written"+strconv.Itoa(i)); err != nil {
					cancel(err)
				}
				took[i] = append(took[i], time.Since(began))
			}
		})
	}
	writers.Wait()
	all := slices.Concat(took...)
	slices.Sort(all)
	return formatDuration(all.quantile(0.99)), context.Cause(ctx)
}

// turnsOf returns a workload whose clients hold one lock for the given time.
func (b *bench) turnsOf(hold time.Duration) func(context.Context, []crowdClient) (string, error) {
	return func(ctx context.Context, clients []crowdClient) (string, error) {
		return b.countTurns(ctx, clients, hold)
	}
}

// countTurns returns how often per second the clients acquire one lock. It fails if two hold it concurrently.
func (b *bench) countTurns(ctx context.Context, clients []crowdClient, hold time.Duration) (string, error) {
	name := fmt.Sprint("lock", rand.Uint32()) // cancelled waiters may leave an earlier lock taken
	waiting, cancel := context.WithTimeout(ctx, b.duration)
	defer cancel()
	var turns, holders atomic.Int64
	var contenders errgroup.Group
	for _, c := range clients {
		contenders.Go(func() error {
			for {
				unlock, err := c.lock(waiting, name)
				if err != nil && waiting.Err() != nil {
					return nil
				}
				if err != nil {
					return err
				}
				if holders.Add(1) > 1 {
					return errors.Join(errors.New("the lock has two holders"), unlock(ctx))
				}
				turns.Add(1)
				time.Sleep(hold)
				holders.Add(-1)
				if err := unlock(ctx); err != nil {
					return err
				}
			}
		})
	}
	err := contenders.Wait()
	return formatDigits(float64(turns.Load()) / b.duration.Seconds()), err
}

// deliveryTo returns a workload whose clients watch the given number of keys, which change one at a time.
func (b *bench) deliveryTo(keys int) func(context.Context, []crowdClient) (string, error) {
	keyOf := func(i int) string { return "watched" + strconv.Itoa(i%keys) }
	return func(ctx context.Context, clients []crowdClient) (string, error) {
		var watches sync.WaitGroup
		defer watches.Wait()
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		arrivals := make(chan time.Time, len(clients))
		onEvent := func() {
			select {
			case arrivals <- time.Now():
			case <-ctx.Done():
			}
		}
		for i, c := range clients {
			watches.Go(func() { cancel(c.watch(ctx, keyOf(i), onEvent)) })
			awaitArrivals(ctx, arrivals, 1, time.Now())
		}
		var took latencies
		for end := time.Now().Add(b.duration); time.Now().Before(end) && sleepFor(ctx, changePause) == nil; {
			began := time.Now()
			if err := clients[0].put(ctx, keyOf(rand.N(keys))); err != nil {
				return "", err
			}
			took = append(took, awaitArrivals(ctx, arrivals, len(clients)/keys, began)...)
		}
		slices.Sort(took)
		return formatDuration(took.quantile(0.5)), context.Cause(ctx)
	}
}

// awaitArrivals returns the time from began to each of the next n arrivals, or to fewer if ctx is done.
func awaitArrivals(ctx context.Context, arrivals <-chan time.Time, n int, began time.Time) (took latencies) {
	for range n {
		select {
		case at := <-arrivals:
			took = append(took, at.Sub(began))
		case <-ctx.Done():
		}
	}
	return took
}
