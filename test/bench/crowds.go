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
Values have 256 bytes, and only etcd applies a batch atomically.
Delivery counts from the start of a write until a watch has its value. etcd is called over gRPC.`

// crowdClient is one client of one server.
type crowdClient interface {
	put(ctx context.Context, key string) error
	// set is put by a Redis command, if the system has those. The key starts with the number of a database.
	set(ctx context.Context, key string) error
	batch(ctx context.Context, keys []string) error
	// list, load and deletePrefix return the number of keys. load reads the values as the start of a watch.
	list(ctx context.Context, prefix string) (int, error)
	load(ctx context.Context, prefix string) (int, error)
	deletePrefix(ctx context.Context, prefix string) (int, error)
	lock(ctx context.Context, name string) (unlock func(context.Context) error, err error)
	// hold acquires a lock with the default TTL, calls onHeld, and renews the lock until ctx is done.
	hold(ctx context.Context, name string, onHeld func()) error
	// watch calls onEvent once the watch has started, and after each change. It always returns an error.
	watch(ctx context.Context, key string, onEvent func()) error
	close()
}

type (
	// crowdWork runs a workload, and returns its result.
	crowdWork func(context.Context, []crowdClient) (string, error)
	// crowdWrite is a method of crowdClient that writes a key.
	crowdWrite func(c crowdClient, ctx context.Context, key string) error
)

// crowdRow is a workload. Its name follows the number of clients. A single client gets a connection to each server.
type crowdRow struct {
	name    string
	clients int
	run     crowdWork
}

// measureCrowds measures locks, watches, lists and batches, on one system at a time.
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
	rows := append([]crowdRow{
		{"watches of their own keys, median delivery", crowdWatches, b.deliveryTo(crowdWatches)},
		{"watches of one key, median delivery", crowdWatches, b.deliveryTo(1)},
		{"contenders for one lock, turns per second", lockContenders, b.turnsOf(lockContenders, 0)},
		{
			"contenders that hold it for 10 ms, turns per second", lockContenders,
			b.turnsOf(lockContenders, lockHoldTime),
		},
		{"client of a lock, turns per second", 1, b.turnsOf(1, 0)},
	}, b.configRows(s)...)
	// This row is the last one, because etcd is slow while the leases of its locks expire.
	rows = append(rows, crowdRow{"held locks, p99 of PUT", heldLocks, b.writeBesideLocks})
	for _, w := range rows {
		name := formatCount(float64(w.clients)) + " " + w.name
		if !b.chosen.MatchString(name) {
			continue
		}
		clients, err := newCrowd(s, max(w.clients, nodes))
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

// turnsOf returns a workload in which n clients hold one lock for the given time.
func (b *bench) turnsOf(n int, hold time.Duration) crowdWork {
	return func(ctx context.Context, clients []crowdClient) (string, error) {
		return b.countTurns(ctx, clients[:n], hold)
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
func (b *bench) deliveryTo(keys int) crowdWork {
	return b.measureDelivery(delivery{prefix: "watched", keys: keys, pause: changePause, write: crowdClient.put})
}

// delivery describes watched keys that change one at a time, with a pause after each delivery.
type delivery struct {
	prefix string
	keys   int
	pause  time.Duration
	write  crowdWrite
}

func (b *bench) measureDelivery(d delivery) crowdWork {
	keyOf := func(i int) string { return d.prefix + strconv.Itoa(i%d.keys) }
	return func(ctx context.Context, clients []crowdClient) (string, error) {
		if err := clients[0].put(ctx, d.prefix); err != nil { // creates the database, if any
			return "", err
		}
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
		for end := time.Now().Add(b.duration); time.Now().Before(end) && sleepFor(ctx, d.pause) == nil; {
			began := time.Now()
			if err := d.write(clients[rand.N(nodes)], ctx, keyOf(rand.N(d.keys))); err != nil {
				return "", err
			}
			took = append(took, awaitArrivals(ctx, arrivals, len(clients)/d.keys, began)...)
		}
		return formatMedian(took), context.Cause(ctx)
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
