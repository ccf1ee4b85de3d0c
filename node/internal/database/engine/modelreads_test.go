package engine_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership/roster"
	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// These scenarios check the two ways in which a node relies on its own records: coverage (A13) and direct reads (A14).

const (
	ignoredGap       bug = "A13 the coverage survives a missed head"
	ignoredLacking   bug = "A13 a write-back that has not arrived counts as covered"
	noCatchUp        bug = "A13 the coverage starts without a catch-up"
	trustedIndex     bug = "A13 the index is trusted without matching digests"
	unconfirmedKeys  bug = "A14 a direct read confirms only the head"
	ignoredSuccessor bug = "A14 a direct read ignores the writes of a newer head"
	uncommittedHead  bug = "A14 a direct read uses an uncommitted head"

	checkedKey = "9/checked"
	otherKey   = "9/other"
)

func (c coordinator) CatchUp(ctx context.Context) error {
	if c.w.bug == noCatchUp {
		return nil
	}
	defer c.pause()
	return c.Node.CatchUp(ctx)
}

func (c coordinator) IsIndexVerified() bool {
	return c.w.bug == trustedIndex || c.Node.IsIndexVerified()
}

func (c coordinator) ConfirmHead(
	local replication.Record, known []replication.KeyVersion,
) (replication.HeadConfirmation, error) {
	if c.w.bug == unconfirmedKeys {
		known = nil
	}
	c.pause()
	defer c.pause()
	found, err := c.Node.ConfirmHead(local, known)
	if err == nil {
		c.w.count("direct reads")
	}
	found.IsNewestCommitted = found.IsNewestCommitted || c.w.bug == uncommittedHead
	return found, err
}

// rejectWrites makes the disk of p reject each batch that has a record of key.
func (p *process) rejectWrites(key string) {
	p.beforeApply.Store(new(func(r replication.Record) error {
		if r.Key == key {
			return replication.ErrDiskFull
		}
		return nil
	}))
}

func (w *world) setOn(p *process, key, value string) error {
	return w.doOn(p, false, func(_ *process, tx *engine.Tx) error {
		tx.Put(key, text(value))
		return nil
	})
}

// getOn reads a key. Unless isReadOnly is set, it does so in the lane.
func (w *world) getOn(p *process, key string, isReadOnly bool) (value string, err error) {
	err = w.doOn(p, isReadOnly, func(_ *process, tx *engine.Tx) error {
		value = string(tx.Get(key).Bytes)
		return nil
	})
	return value, err
}

// wantChecked reads checkedKey directly and in the lane.
func (w *world) wantChecked(p *process, want string) {
	for _, isReadOnly := range []bool{true, false} {
		if got := must(w.getOn(p, checkedKey, isReadOnly)); got != want {
			w.report(notSerializable, "%s has read %q, want %q", p, got, want)
		}
	}
	w.count("audits")
}

// keepWriting gives p the time to cover the database, and empties the head.
func (w *world) keepWriting(p *process) {
	for range 8 {
		time.Sleep(500 * time.Millisecond) // for the write-backs, the catch-up and the exchange of digests
		must(0, w.setOn(p, otherKey, "value"))
	}
	time.Sleep(time.Second) // for the last write-back
}

// startWithOldValue returns the nodes. The first one covers the database, in which checkedKey is "old".
func (w *world) startWithOldValue() []*process {
	w.allowDirectReads()
	w.create()
	all := w.all()
	must(0, w.setOn(all[0], checkedKey, "old"))
	w.keepWriting(all[0])
	return all
}

// runMissedWriteBack reads on a node that has all heads, but lacks a write-back of its own or of another node.
func runMissedWriteBack(w *world) {
	all := w.startWithOldValue()
	all[0].rejectWrites(checkedKey)
	for i, writer := range all[:2] {
		must(0, w.setOn(writer, checkedKey, fmt.Sprint(i)))
		w.keepWriting(all[0])
		w.wantChecked(all[0], fmt.Sprint(i))
	}
}

// runMissedHeads reads on a node whose lane has seen neither a write nor its write-back.
func runMissedHeads(w *world) {
	all := w.startWithOldValue()
	all[0].rejectWrites(checkedKey)
	must(0, w.setOn(all[1], checkedKey, "new"))
	w.keepWriting(all[0])
	w.wantChecked(all[0], "new")
}

// runOutdatedFile restarts a node whose index was rebuilt after a file had vanished or had been replaced.
func runOutdatedFile(hasVanished bool) func(*world) {
	return func(w *world) {
		p := w.startWithOldValue()[0]
		old := must(p.memory.Get(checkedKey))
		must(0, w.setOn(p, checkedKey, "new"))
		w.keepWriting(p)
		p.crash()
		p.memory.Revert(old)
		if hasVanished {
			p.memory.Lose(checkedKey)
		}
		p = w.start(p.machine, roster.Roster{})
		w.await(stuck, w.checkSynced)
		w.keepWriting(p)
		w.wantChecked(p, "new")
	}
}

// runInheritedLoss reads on a replica that has pulled from a member with a vanished file.
func runInheritedLoss(w *world) {
	m := w.newMachine()
	m.isReplica = true
	replica := w.start(m, w.pick().ledger.Roster())
	w.await(stuck, w.checkSynced)
	source := w.startWithOldValue()[0]
	replica.rejectWrites(checkedKey)
	must(0, w.setOn(source, checkedKey, "new"))
	w.keepWriting(source)
	source.crash()
	source.memory.Lose(checkedKey)
	w.start(source.machine, roster.Roster{})
	lost := must(w.all()[1].memory.Get(checkedKey)).Version.Dot
	w.await(stuck, func() error {
		if !replica.memory.Seen().Has(lost) {
			return fmt.Errorf("%s has not pulled from %s", replica, source)
		}
		return nil
	})
	w.keepWriting(replica)
	w.wantChecked(replica, "new")
}

// runLateHead reads on a node that receives the head of an acknowledged write during the read.
func runLateHead(w *world) {
	all := w.startWithOldValue()
	arrives := make(chan struct{})
	all[1].beforeApply.Store(new(func(replication.Record) error {
		<-arrives
		return nil
	}))
	must(0, w.setOn(all[0], checkedKey, "new"))
	time.AfterFunc(time.Millisecond, func() { close(arrives) })
	w.wantChecked(all[1], "new")
}

// runLateFlush is runLateHead for a flush. That adds no entry for a key that has left the head, so only the floor
// shows it.
func runLateFlush(w *world) {
	all := w.startWithOldValue()
	arrives := make(chan struct{})
	all[1].beforeApply.Store(new(func(replication.Record) error {
		<-arrives
		return nil
	}))
	must(0, w.doOn(all[0], false, func(_ *process, tx *engine.Tx) error {
		tx.Flush()
		return nil
	}))
	time.AfterFunc(time.Millisecond, func() { close(arrives) })
	w.wantChecked(all[1], "")
}

// runReplacedHead confirms a local head that no other node has, and that the head of another node replaces meanwhile.
// A newer head proves a commit only if it has kept the ballot of its predecessor.
func runReplacedHead(w *world) {
	all := w.startWithOldValue()
	key := head.Key(database)
	all[0].losesWrites.Store(true)
	if w.setOn(all[0], checkedKey, "lost") == nil {
		w.report(notSerializable, "a write has succeeded without a majority")
	}
	uncommitted := must(all[0].memory.Get(key))
	w.locked(func() { w.cut = [2]string{all[0].id} })
	must(0, w.setOn(all[1], otherKey, "new"))
	all[0].losesWrites.Store(false)
	w.locked(func() { w.cut = [2]string{} })
	w.keepWriting(all[1])
	if found := must(coordinator{all[0]}.ConfirmHead(uncommitted, nil)); found.IsLocalCommitted {
		w.report(notSerializable, "a head that was replaced counts as committed")
	}
	w.wantChecked(all[0], "old")
}

// runUncommittedHead reads on the only node that has a head, which is then lost.
func runUncommittedHead(w *world) {
	all := w.startWithOldValue()
	for _, p := range all[1:] {
		p.rejectWrites(head.Key(database))
	}
	if w.setOn(all[0], checkedKey, "lost") == nil {
		w.report(notSerializable, "a write has succeeded without a majority")
	}
	if got, err := w.getOn(all[0], checkedKey, true); err == nil && got != "old" {
		w.report(notSerializable, "a read has returned the uncommitted value %q", got)
	}
	w.count("audits")
}

// runLateRecords lets one node at a time write and all nodes read, while write-backs arrive after the heads that have
// trimmed them.
func runLateRecords(w *world) {
	w.allowDirectReads()
	checkTransactions(w, func(transact transactFunc) {
		all := w.all()
		w.isReader = func(p *process) bool {
			return p != all[int(time.Since(w.began)/(3*time.Second))%len(all)] || w.draw(2) == 0
		}
		var clients []func() error
		for _, p := range all {
			p.beforeApply.Store(new(func(r replication.Record) error {
				if r.Version.IsWriteBack() && w.draw(20) == 0 {
					time.Sleep(w.upTo(400 * time.Millisecond)) // a slow disk
				}
				return nil
			}))
			client := func() error { return transact(p) }
			clients = append(clients, client, client)
		}
		w.withoutFaults(9*time.Second, clients...)
	})
}

// onSlowDisks runs a scenario in which only slow syncs allow direct reads.
func onSlowDisks(scenario func(*world)) func(*world) {
	return func(w *world) {
		w.hasShortLinks = true
		w.window.Store(1)
		w.hasSlowSyncs.Store(true)
		scenario(w)
	}
}

// allowDirectReads opens the window, unless the scenario runs onSlowDisks.
func (w *world) allowDirectReads() {
	if !w.hasShortLinks {
		w.window.Store(replication.MaxWindow)
	}
}

// stallSyncs lets some syncs of each running node take much longer than a round trip.
func (w *world) stallSyncs() {
	for _, p := range w.all() {
		p.beforeApply.Store(new(func(replication.Record) error {
			if w.draw(5) == 0 {
				time.Sleep(w.upTo(150 * time.Millisecond))
			}
			return nil
		}))
	}
}

// runUnevenSyncs reads on all nodes while they finish the syncs of each head at different times, and while the stores
// keep changing their verdict.
func runUnevenSyncs(w *world) {
	checkTransactions(w, func(transact transactFunc) {
		all := w.all()
		w.stallSyncs()
		w.isReader = func(*process) bool { return w.draw(12) > 0 }
		clients := []func() error{func() error {
			time.Sleep(w.upTo(time.Second))
			w.hasSlowSyncs.Store(w.draw(4) > 0)
			return nil
		}}
		for _, p := range all {
			client := func() error { return transact(p) }
			clients = append(clients, client, client)
		}
		w.withoutFaults(6*time.Second, clients...)
	})
}

// runUncommittedChange reads on both live members while only one of them has a head, which is then lost. The other one
// fetches that head.
func runUncommittedChange(change func(*engine.Tx)) func(*world) {
	return func(w *world) {
		all := w.startWithOldValue()
		w.wantChecked(all[1], "old")
		all[2].crash()
		all[1].rejectWrites(head.Key(database))
		err := w.doOn(all[0], false, func(_ *process, tx *engine.Tx) error {
			change(tx)
			return nil
		})
		if err == nil {
			w.report(notSerializable, "a write has succeeded without a majority")
		}
		for _, p := range all[:2] {
			if got, err := w.getOn(p, checkedKey, true); err == nil && got != "old" {
				w.report(notSerializable, "%s has read the uncommitted value %q", p, got)
			}
		}
	}
}

func putLost(tx *engine.Tx) { tx.Put(checkedKey, text("lost")) }

func (p *process) directReads() uint64 { return p.databases.Engine.Stats()[database].DirectReads }

func TestReadsDoNotWaitForTheSyncOfAnotherKey(t *testing.T) {
	for stalled, name := range []string{"the writer stalls", "its peer stalls"} {
		t.Run(name, func(t *testing.T) {
			check(t, onSlowDisks(func(w *world) {
				all := w.startWithOldValue()
				all[2].crash()
				w.keepWriting(all[0])
				must(w.getOn(all[1], checkedKey, true)) // shows the peer that this head is committed
				synced := make(chan struct{})
				all[stalled].beforeApply.Store(new(func(replication.Record) error {
					<-synced
					return nil
				}))
				var writer sync.WaitGroup
				defer writer.Wait()
				defer close(synced)
				writer.Go(func() {
					if err := w.setOn(all[0], otherKey, "new"); err != nil {
						w.report(needlessError, "%v", err)
					}
				})
				time.Sleep(200 * time.Millisecond) // until the other node has the head
				for _, p := range slices.Repeat(all[:2], 3) {
					before := p.directReads()
					if got, err := w.getOn(p, checkedKey, true); got != "old" || p.directReads() == before {
						w.report(stuck, "%s has read %q, %v in its lane", p, got, err)
					}
				}
			}))
		})
	}
}

func TestShortLinksHaveDirectReadsOnlyBesideSlowSyncsAndFastFiles(t *testing.T) {
	for name, c := range map[string]struct {
		prepare  func(*world)
		isDirect bool
	}{
		"slow syncs":   {func(*world) {}, true},
		"fast syncs":   {func(w *world) { w.hasSlowSyncs.Store(false) }, false},
		"warm-up":      {func(w *world) { w.announce(func(m *replication.Member) { m.WarmingUp = true }) }, false},
		"cached files": {func(w *world) { w.makeCold(checkedKey, func() { time.Sleep(time.Millisecond) }) }, true},
		"slow files":   {func(w *world) { w.makeCold(checkedKey, func() { time.Sleep(50 * time.Millisecond) }) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			check(t, onSlowDisks(func(w *world) {
				p := w.startWithOldValue()[1]
				c.prepare(w)
				for range 3 {
					must(w.getOn(p, checkedKey, true))
				}
				if got := p.directReads(); got > 0 != c.isDirect {
					w.report(stuck, "got %d direct reads, want any: %t", got, c.isDirect)
				}
			}))
		})
	}
}

func TestACrowdOfReadersOnShortLinksSharesTheRoundsOfTheLane(t *testing.T) {
	check(t, onSlowDisks(func(w *world) {
		p := w.startWithOldValue()[0]
		read := func() error {
			_, err := w.getOn(p, checkedKey, true)
			return err
		}
		for _, c := range []struct {
			readers            int
			minShare, maxShare float64
		}{{24, 0, 0.25}, {8, 0.75, 1}} {
			before := p.databases.Engine.Stats()[database]
			w.withoutFaults(time.Second, slices.Repeat([]func() error{read}, c.readers)...)
			after := p.databases.Engine.Stats()[database]
			share := float64(after.DirectReads-before.DirectReads) / float64(after.Transactions-before.Transactions)
			if share < c.minShare || share > c.maxShare {
				w.report(stuck, "%d readers: a share of %.2f was direct, want %+v", c.readers, share, c)
			}
		}
	}))
}

const longRoundTrip = 100 * time.Millisecond

// meanRoundTrips returns the mean latency of a request, in simulated time.
func meanRoundTrips(request func(i int)) float64 {
	const requests = 40
	began := time.Now()
	for i := range requests {
		request(i)
	}
	return float64(time.Since(began)) / float64(requests*longRoundTrip)
}

func TestAWriteOfAnUncachedKeyNeedsNoConfirmation(t *testing.T) {
	check(t, func(w *world) {
		p := w.startWithOldValue()[0]
		w.latency.Store(int64(longRoundTrip / 2))
		if trips := meanRoundTrips(func(i int) { must(0, w.setOn(p, fmt.Sprint(dataPrefix, i), "value")) }); trips > 1.6 {
			w.report(stuck, "a write takes %.1f round trips", trips)
		}
	})
}

func TestReadsTakeOneRoundTripOnEachNodeBesideAWriter(t *testing.T) {
	check(t, func(w *world) {
		all := w.startWithOldValue()
		w.latency.Store(int64(longRoundTrip / 2))
		var readers sync.WaitGroup
		for _, p := range all {
			for _, key := range []string{checkedKey, otherKey} {
				readers.Go(func() {
					if trips := meanRoundTrips(func(int) { must(w.getOn(p, key, true)) }); trips > 1.6 {
						w.report(stuck, "a read of %s takes %.1f round trips on %s", key, trips, p)
					}
				})
			}
		}
		w.withoutFaults(5*time.Second, func() error { return w.setOn(all[0], otherKey, fmt.Sprint(w.serial.Add(1))) })
		readers.Wait()
	})
}

// The writer's ballot lapses every second, and the offer that renews it reaches its own store a round trip late.
func TestReadsTakeOneRoundTripBesideOffersOfTheirNode(t *testing.T) {
	check(t, withOffers(func(w *world) {
		p := w.startWithOldValue()[0]
		w.latency.Store(int64(longRoundTrip / 2))
		var reads atomic.Uint64
		read := func() error {
			time.Sleep(w.upTo(longRoundTrip)) // in simulated time, so that reads start in every phase of a commit
			reads.Add(1)
			_, err := w.getOn(p, checkedKey, true)
			return err
		}
		write := func() error { return w.setOn(p, otherKey, fmt.Sprint(w.serial.Add(1))) }
		w.withoutFaults(8*time.Second, append(slices.Repeat([]func() error{read}, 10), write, write, write)...)
		if direct := p.directReads(); float64(direct) < 0.95*float64(reads.Load()) {
			w.report(stuck, "only %d of %d reads were direct", direct, reads.Load())
		}
	}))
}
