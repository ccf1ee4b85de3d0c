package engine_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/replication"
)

const (
	// batchMemory is engine.Config.BatchBytes in the model.
	batchMemory = 8 << 20
	largeValue  = 1 << 20
)

func largeWrite(key string, content byte) replication.Write {
	return replication.Write{Key: key, Value: bytes.Repeat([]byte{content}, largeValue)}
}

// checkFeature implements store.Config.CheckFeature.
func (w *world) checkFeature(f membership.Feature) error {
	if f == membership.LargeBatches && w.lacksLargeBatches.Load() {
		return &membership.FeatureError{Feature: f}
	}
	return nil
}

// wantValue reports a violation unless p reads the value of the given write.
func (w *world) wantValue(p *process, want replication.Write) replication.Record {
	got, _, err := p.router.Get(context.Background(), want.Key, replication.LevelQuorum)
	if err != nil || !bytes.Equal(got.Value, want.Value) {
		w.report(notSerializable, "%s has %d bytes (%.1q), %v", want.Key, len(got.Value), got.Value, err)
	}
	return got
}

func TestLargeWritesAreForwarded(t *testing.T) {
	withBusyOwner(t, func(w *world, owner, sender *process) {
		var last replication.Receipt
		write := func(request replication.Write) replication.Record {
			last = must(sender.router.Write(context.Background(), request))
			return w.wantValue(owner, request)
		}
		isLast := func(current replication.Meta) bool { return current.Version.IsSameWrite(last.Version) }

		expiring := largeWrite("9/k", 'a')
		expiring.TTL = time.Hour
		ends := write(expiring).Ends
		conditional := largeWrite("9/k", 'b')
		conditional.If = isLast
		conditional.TTL = replication.KeepTTL
		if got := write(conditional).Ends; got != ends || got == 0 {
			w.report(notSerializable, "the expiry time has changed from %d to %d", ends, got)
		}
		write(largeWrite("9/k", 'c'))
		write(replication.Write{Key: "9/k", Value: []byte("small"), If: isLast})
		write(largeWrite("9/k", 'd'))
		must(sender.router.Write(context.Background(), replication.Write{Key: "9/k", Delete: true}))
		w.wantLength(owner, "9/k", 0)
	})
}

func TestLargeWritesShareABatch(t *testing.T) {
	withBusyOwner(t, func(w *world, owner, sender *process) {
		var clients sync.WaitGroup
		for i := range 8 {
			clients.Go(func() { must(sender.router.Write(context.Background(), largeWrite(fmt.Sprint("9/", i), 'a'))) })
		}
		clients.Wait()
		for i := range 8 {
			w.wantValue(owner, largeWrite(fmt.Sprint("9/", i), 'a'))
		}
		if got := sender.largestBatch.Load(); got < 2*largeValue || got > 3*largeValue+1000 {
			w.report(stuck, "the largest batch had %d bytes, want two or three values", got)
		}
		if got := owner.databases.Engine.OccupyBatchMemory(0); got != 0 {
			w.report(stuck, "the owner has not released %d bytes", got)
		}
	})
}

func TestALargeWriteWithAStaleConditionFails(t *testing.T) {
	check(t, func(w *world) {
		owner, sender := w.startForwarding()
		first := must(sender.router.Write(context.Background(), largeWrite("9/k", 'a')))
		rival := largeWrite("9/k", 'b')
		intercept := func(deliver deliverFunc) ([]byte, error) {
			must(owner.router.Write(context.Background(), rival))
			return deliver()
		}
		sender.interceptBatch.Store(&intercept)
		stale := largeWrite("9/k", 'c')
		stale.If = func(current replication.Meta) bool { return current.Version.IsSameWrite(first.Version) }
		_, err := sender.router.Write(context.Background(), stale)
		if failed, ok := errors.AsType[*replication.ConditionError](err); !ok || failed.Current.Size != largeValue {
			w.report(notSerializable, "the write returned %v", err)
		}
		w.wantValue(sender, rival)
	})
}

func TestALargeWriteSurvivesACrashOfTheOwner(t *testing.T) {
	check(t, func(w *world) {
		owner, sender := w.startForwarding()
		intercept := func(deliver deliverFunc) ([]byte, error) {
			_, _ = deliver()
			owner.crash()
			return nil, errRefused
		}
		sender.interceptBatch.Store(&intercept)
		create := largeWrite("9/k", 'a')
		create.If = func(current replication.Meta) bool { return current.Deleted } // a second run would fail
		if _, err := sender.router.Write(context.Background(), create); err != nil || !owner.hasCrashed() {
			w.report(needlessError, "the write returned %v, and was forwarded: %t", err, owner.hasCrashed())
		}
		w.wantValue(sender, create)
	})
}

func TestALargeWriteThatTheOwnerCannotTakeRunsOnItsNode(t *testing.T) {
	for name, prevent := range map[string]func(w *world, owner *process){
		"no memory":      func(_ *world, owner *process) { owner.databases.Engine.OccupyBatchMemory(batchMemory - largeValue) },
		"an old release": func(w *world, _ *process) { w.lacksLargeBatches.Store(true) },
	} {
		t.Run(name, func(t *testing.T) {
			check(t, func(w *world) {
				owner, sender := w.startForwarding()
				prevent(w, owner)
				before := sender.forwarded()
				must(w.increment(sender, "9/n", 0))
				must(sender.router.Write(context.Background(), largeWrite("9/k", 'a')))
				if got := sender.forwarded() - before; got != 1 {
					w.report(stuck, "%d writes were forwarded, want only the small one", got)
				}
				w.wantValue(owner, largeWrite("9/k", 'a'))
			})
		})
	}
}

func TestLargeWritesOnAllNodesTakeFewRoundTrips(t *testing.T) {
	const roundTrip = 60 * time.Millisecond
	check(t, func(w *world) {
		w.create()
		w.latency.Store(int64(roundTrip/2 - 5*time.Millisecond)) // the network adds 5 ms on average
		time.Sleep(3 * time.Second)
		value := make([]byte, 300<<10)
		var writes, total atomic.Int64
		began := time.Now()
		var clients []func() error
		for _, p := range w.all() {
			p.distance.Store(int64(roundTrip))
			clients = append(clients, func() error {
				time.Sleep(w.upTo(2 * roundTrip))
				sent := time.Now()
				_, err := p.router.Write(context.Background(), replication.Write{Key: fmt.Sprint("9/", w.draw(20)), Value: value})
				if sent.Sub(began) > 4*time.Second {
					writes.Add(1)
					total.Add(int64(time.Since(sent)))
				}
				return err
			})
		}
		w.withoutFaults(10*time.Second, clients...)
		if trips := float64(total.Load()) / float64(writes.Load()) / float64(roundTrip); trips > 6 {
			w.report(stuck, "a write takes %.1f round trips", trips)
		}
	})
}

func TestWritesThatWaitForALargeWriteThroughShareACommit(t *testing.T) {
	check(t, func(w *world) {
		w.create()
		time.Sleep(5 * time.Second) // for the maintenance after a creation
		p := w.all()[0]
		var clients sync.WaitGroup
		p.writeBackPause.Store(int64(500 * time.Millisecond))
		var results [2]replication.Receipt
		clients.Go(func() { must(p.router.Write(context.Background(), largeWrite("9/k", 'a'))) })
		for i := range results {
			time.Sleep(150 * time.Millisecond)
			clients.Go(func() {
				t := &engine.Transaction{Keys: noKeys, Run: func(tx *engine.Tx) error {
					tx.Put(fmt.Sprint("9/", i), text("v"))
					return nil
				}}
				must(0, w.execute(p, t))
				results[i] = t.Receipt
			})
		}
		clients.Wait()
		if results[0].Version != results[1].Version || results[0].Version.IsZero() {
			w.report(stuck, "the writes are in the heads %v and %v", results[0].Version, results[1].Version)
		}
	})
}

func TestAHeadIsTrimmedLaterOnALongLink(t *testing.T) {
	check(t, func(w *world) {
		w.create()
		time.Sleep(5 * time.Second) // for the maintenance after a creation
		p := w.all()[0]
		p.distance.Store(int64(100 * time.Millisecond))
		must(w.increment(p, "9/n", 0))
		time.Sleep(450 * time.Millisecond)
		early := len(p.localHead().Entries)
		time.Sleep(time.Second)
		if late := len(p.localHead().Entries); early != 1 || late != 0 {
			w.report(stuck, "the head had %d entries, and then %d", early, late)
		}
	})
}
