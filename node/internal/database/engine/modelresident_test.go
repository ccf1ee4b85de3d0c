package engine_test

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/replication"
)

// The clients of these scenarios stay on a node, so that it keeps its ballot.

// applyWithBug stores records, and counts the heads that have a kept ballot and their riders.
func (v volume) applyWithBug(records []replication.Record) (all outcomes) {
	for _, r := range records {
		old, _ := v.Lookup(r.Key) // zero without a record
		isKept := replication.IsHeadKey(r.Key) && old.Version != r.Version && old.Version.Timestamp == r.Version.Timestamp
		if isKept {
			v.p.w.count("kept ballots")
		}
		if strings.HasSuffix(r.ContentType, "format=2") {
			v.p.w.count("heads with omitted values")
		}
		isRider := r.Version.IsWriteBack() && replication.IsHeadKey(records[0].Key)
		if isRider {
			v.p.w.count("riders")
		}
		switch {
		case isKept && v.p.w.bug == keptBallotWins:
			all = append(all, v.Memory.Adopt(r))
		case isRider && v.p.w.bug == lostRiders:
			all = append(all, replication.Outcome{Current: r.Meta()})
		default:
			all = append(all, v.Memory.Apply([]replication.Record{r})...)
		}
	}
	return all
}

func TestALoneClientNeedsOneRoundTripForEachCommit(t *testing.T) {
	const commits = 100
	counts := make(map[string]int)
	found, _ := simulate(t, 1, func(w *world) {
		w.create()
		p := w.pick()
		set := func(_ *process, tx *engine.Tx) error { return push(tx, queueKey, nil, 0) }
		w.withoutFaults(3*time.Second, func() error { return w.doOn(p, false, set) })
		w.locked(func() { clear(counts) })
		for range commits {
			must(0, w.doOn(p, false, set))
		}
	}, "", counts)
	// Each ballot has a prepare message and a release for one or two peers.
	if len(found) > 0 || counts["promise calls"] > commits/4 {
		t.Errorf("%d commits made %d calls for promises, with the violations %v", commits, counts["promise calls"], found)
	}
	// The key is written back every few commits, together with a head.
	if calls := counts["write calls"]; calls > 2*commits+commits/5 || counts["riders"] < commits/2 {
		t.Errorf("%d commits made %d calls with records to two peers, and had %d riders", commits, calls, counts["riders"])
	}
}

func TestABallotIsKeptOverSlowLinks(t *testing.T) {
	const commits, roundTrip = 40, 100 * time.Millisecond
	check(t, func(w *world) {
		w.create()
		w.latency.Store(int64(roundTrip / 2))
		p := w.pick()
		set := func() error {
			return w.doOn(p, false, func(_ *process, tx *engine.Tx) error { return push(tx, queueKey, nil, 0) })
		}
		w.withoutFaults(3*time.Second, set)
		began := time.Now()
		for range commits {
			must(0, set())
		}
		if each := time.Since(began) / commits; each > roundTrip*17/10 {
			w.report(stuck, "a commit takes %v, with round trips of %v", each, roundTrip)
		}
	})
}

// withoutFaults calls each client repeatedly and concurrently for the given time. No transaction may fail.
func (w *world) withoutFaults(d time.Duration, clients ...func() error) {
	began := time.Now()
	var running sync.WaitGroup
	for _, client := range clients {
		running.Go(func() {
			for time.Since(began) < d {
				if err := client(); err != nil && !errors.Is(err, errAborted) {
					w.report(needlessError, "%v", err)
				}
			}
		})
	}
	running.Wait()
}

// runRenewals crashes a node directly after it has renewed a value that is a record, and one that is only an entry.
func runRenewals(w *world) {
	w.create()
	all := w.all()
	set := func(value string, keys ...string) {
		must(0, w.doOn(all[0], false, func(_ *process, tx *engine.Tx) error {
			for _, key := range keys {
				tx.Put(key, text(value))
			}
			return nil
		}))
	}
	set("old", restoredKeys...)
	time.Sleep(time.Second)
	all[0].writeBackPause.Store(int64(time.Second))
	set("new", "9/a")
	must(0, w.doOn(all[0], false, func(_ *process, tx *engine.Tx) error {
		for _, key := range restoredKeys {
			tx.Put(key, *tx.Get(key))
		}
		return nil
	}))
	all[0].crash()
	w.wantValues(notSerializable, "new", "old", "old")
}

// clientsOnEachNode returns a client for each node. After a restart of its node, a client uses the new process.
func (w *world) clientsOnEachNode(transact transactFunc) (clients []func() error) {
	for _, p := range w.all() {
		clients = append(clients, func() error {
			time.Sleep(w.upTo(50 * time.Millisecond))
			if current := w.running(p.id); current != nil {
				return transact(current)
			}
			return nil
		})
	}
	return clients
}
