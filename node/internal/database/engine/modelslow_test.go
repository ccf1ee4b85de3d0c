package engine_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/database/engine"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
)

// These tests impair one member, and measure on simulated time what the clients of the others notice.

// throttle lets p send and receive messages only in a tenth of each period, as a CPU quota does.
func (p *process) throttle() {
	const period = 200 * time.Millisecond
	began := time.Now().Add(-p.w.upTo(period))
	p.stalls.Store(new(func() time.Duration {
		if position := time.Since(began) % period; position > period/10 {
			return period - position
		}
		return 0
	}))
}

// losePackets delays every tenth message of p by a retransmission.
func (p *process) losePackets() {
	p.stalls.Store(new(func() time.Duration {
		if p.w.draw(10) == 0 {
			return 210 * time.Millisecond
		}
		return 0
	}))
}

// vanish makes p unreachable without any error.
func (p *process) vanish() {
	p.stalls.Store(new(func() time.Duration { return 20 * time.Second }))
	p.w.locked(func() { p.w.cut = [2]string{p.id} })
}

// slowDown adds a delay to each write of the disk of p.
func (p *process) slowDown(delay time.Duration) {
	p.beforeApply.Store(new(func(r replication.Record) error {
		if replication.IsHeadKey(r.Key) {
			time.Sleep(delay)
		}
		return nil
	}))
}

func (p *process) heal() {
	p.stalls.Store(nil)
	p.beforeApply.Store(nil)
}

func (w *world) allBut(p *process) []*process {
	return slices.DeleteFunc(w.all(), func(other *process) bool { return other == p })
}

// latencies runs a writer on each of the nodes for the given time, and returns the latencies in ascending order.
func (w *world) latencies(d time.Duration, nodes ...*process) (all []time.Duration) {
	var clients []func() error
	for _, p := range nodes {
		clients = append(clients, func() error {
			began := time.Now()
			_, err := w.increment(p, "9/n", 0)
			w.locked(func() { all = append(all, time.Since(began)) })
			return err
		})
	}
	w.withoutFaults(d, clients...)
	slices.Sort(all)
	return all
}

// startOwner creates the database, and returns its owner, to which both other members forward.
func (w *world) startOwner() *process {
	w.create()
	w.latencies(3*time.Second, w.all()...)
	return w.running(w.pick().localHead().Ownership.Owner)
}

// copiesOfCommit commits a write on p, and returns how many disks had it before the reply.
func (w *world) copiesOfCommit(p *process) int {
	t := &engine.Transaction{Run: func(tx *engine.Tx) error {
		tx.Put(otherKey, text("value"))
		return nil
	}}
	must(0, w.execute(p, t))
	return t.Receipt.Acks
}

// wantCopies commits for the given time, and checks the copies of each commit.
func (w *world) wantCopies(p *process, d time.Duration, want int) {
	w.withoutFaults(d, func() error {
		if got := w.copiesOfCommit(p); got != want {
			return fmt.Errorf("a commit has %d copies, want %d", got, want)
		}
		return nil
	})
}

// One message of the model takes up to 10 ms, so these limits are above those of a real network.
func TestClientsHardlyWaitForASilentMember(t *testing.T) {
	for name, c := range map[string]struct {
		victim func(w *world, owner *process) *process
		limit  time.Duration
	}{
		"owner":        {func(_ *world, owner *process) *process { return owner }, 1200 * time.Millisecond},
		"first other":  {func(w *world, owner *process) *process { return w.allBut(owner)[0] }, 400 * time.Millisecond},
		"second other": {func(w *world, owner *process) *process { return w.allBut(owner)[1] }, 400 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			check(t, func(w *world) {
				victim := c.victim(w, w.startOwner())
				time.AfterFunc(300*time.Millisecond, victim.vanish)
				longest := slices.Max(w.latencies(3*time.Second, w.allBut(victim)...))
				t.Log(longest)
				if longest > c.limit {
					w.report(stuck, "a client has waited for %v, want at most %v", longest, c.limit)
				}
			})
		})
	}
}

func TestOwnershipLeavesASlowOwner(t *testing.T) {
	for name, impair := range map[string]func(*process){"CPU": (*process).throttle, "loss": (*process).losePackets} {
		t.Run(name, func(t *testing.T) {
			check(t, func(w *world) {
				slow := w.startOwner()
				impair(slow)
				var own sync.WaitGroup
				defer own.Wait()
				own.Go(func() { w.latencies(20*time.Second, slow) })
				w.latencies(15*time.Second, w.allBut(slow)...)
				all := w.latencies(5*time.Second, w.allBut(slow)...)
				if w.allBut(slow)[0].localHead().Ownership.Owner == slow.id {
					w.report(stuck, "the slow member is still the owner")
				}
				if p90 := all[len(all)*9/10]; p90 > 60*time.Millisecond {
					w.report(stuck, "the clients of the healthy members have a p90 of %v", p90)
				}
			})
		})
	}
}

func TestOwnershipStaysUnlessTheOwnerIsToBlame(t *testing.T) {
	for name, slowDown := range map[string]func(w *world, owner *process){
		"all disks are slow": func(w *world, _ *process) { w.syncTime.Store(int64(300 * time.Millisecond)) },
		"all links are slow": func(w *world, _ *process) { w.latency.Store(int64(100 * time.Millisecond)) },
		"a sender is slow":   func(w *world, owner *process) { w.allBut(owner)[0].throttle() },
		"scripts are slow": func(w *world, owner *process) {
			w.background.Go(func() {
				for range 10 {
					must(0, w.doOn(owner, false, func(*process, *engine.Tx) error {
						time.Sleep(400 * time.Millisecond)
						return nil
					}))
					time.Sleep(100 * time.Millisecond)
				}
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			check(t, func(w *world) {
				owner := w.startOwner()
				term := owner.localHead().Ownership.Term
				slowDown(w, owner)
				w.latencies(10*time.Second, w.all()...)
				if owner.localHead().Ownership.Term != term {
					w.report(stuck, "the term of the owner has ended")
				}
			})
		})
	}
}

func TestCommitsSkipALaggingMemberUntilItRecovers(t *testing.T) {
	check(t, func(w *world) {
		w.create()
		p, slow := w.all()[0], w.all()[2]
		w.latencies(3*time.Second, p)
		w.wantCopies(p, time.Second, 3)

		slow.throttle()
		w.latencies(5*time.Second, p)
		if all := w.latencies(3*time.Second, p); slices.Max(all) > 70*time.Millisecond || !p.Pace(slow.id).IsLagging {
			w.report(stuck, "a commit has taken %v, and the member has the pace %+v", slices.Max(all), p.Pace(slow.id))
		}

		p.SetAwaited([]string{slow.id})
		w.wantCopies(p, 3*time.Second, 3)
		p.SetAwaited(nil)

		slow.heal()
		w.await(stuck, func() error {
			if w.copiesOfCommit(p) != 3 || p.Pace(slow.id).IsLagging {
				return fmt.Errorf("%s is still skipped", slow)
			}
			return nil
		})
	})
}

// A node whose own pulls are slow awaits healthy members, and must not take their place.
func TestAnAwaitedOwnerIsReplacedOnlyIfItIsSlowerThanOthers(t *testing.T) {
	for _, isSlower := range []bool{false, true} {
		check(t, func(w *world) {
			owner := w.startOwner()
			term := owner.localHead().Ownership.Term
			for _, p := range w.allBut(owner) {
				p.SetAwaited([]string{owner.id})
				for _, other := range w.allBut(p) {
					latency := 50 * time.Millisecond
					if isSlower && other == owner {
						latency *= 5
					}
					for range 32 {
						p.ObserveLatency(other.id, latency)
					}
				}
			}
			w.latencies(2*time.Second, w.all()...)
			if isReplaced := owner.localHead().Ownership.Term != term; isReplaced != isSlower {
				w.report(stuck, "the owner was replaced: %t, want %t", isReplaced, isSlower)
			}
		})
	}
}

// All distances stay equal here, as they do when a link becomes slower after it has been measured.
func TestReplicasDoNotAppointAMemberThatHasBecomeFar(t *testing.T) {
	for member := range 3 {
		check(t, func(w *world) {
			far := w.all()[member]
			var replicas []*process
			for range 2 {
				m := w.newMachine()
				m.isReplica = true
				replicas = append(replicas, w.start(m, far.ledger.Roster()))
			}
			w.await(stuck, w.checkSynced)
			w.create()
			far.linkDelay.Store(int64(20 * time.Millisecond))
			time.Sleep(time.Minute) // for status exchanges to measure the link
			haveForwarded := func() bool { return replicas[0].forwarded()+replicas[1].forwarded() > 0 }
			if w.compete(haveForwarded, replicas...) == far {
				w.report(stuck, "the far member is the owner")
			}
		})
	}
}

func TestCommitsWaitForADistantMember(t *testing.T) {
	check(t, func(w *world) {
		w.create()
		w.all()[2].linkDelay.Store(int64(100 * time.Millisecond))
		time.Sleep(4 * time.Minute)             // for status exchanges to measure the link
		w.latencies(40*time.Second, w.all()[0]) // the sudden delay has made the first writes late
		w.wantCopies(w.all()[0], 10*time.Second, 3)
	})
}

func TestCommitsWaitForASlowMemberThatTheMajorityNeeds(t *testing.T) {
	check(t, func(w *world) {
		w.create()
		all := w.all()
		all[2].throttle()
		w.latencies(5*time.Second, all[0])
		all[1].crash()
		w.wantCopies(all[0], 3*time.Second, 2)
		all[2].slowDown(3 * time.Second)
		w.wantCopies(all[0], time.Second, 2)
	})
}

func TestAnIsolatedNodeReleasesItsClients(t *testing.T) {
	for name, isOwner := range map[string]bool{"owner": true, "sender": false} {
		t.Run(name, func(t *testing.T) {
			check(t, func(w *world) {
				p := w.startOwner()
				limit := 2 * time.Second
				if !isOwner {
					p = w.allBut(p)[0]
					limit = 5 * time.Second // the forwarded batch has to expire
				}
				p.vanish()
				began := time.Now()
				_, err := w.increment(p, "9/n", 0)
				if took := time.Since(began); err == nil || took > limit || !isOwner && !isUnknown(err) {
					w.report(stuck, "the write returned %v after %v", err, took)
				}
			})
		})
	}
}

func TestOnlyItsOwnClientWaitsForALargeResultOfASilentOwner(t *testing.T) {
	check(t, func(w *world) {
		owner, sender := w.startForwarding()
		sender.interceptBatch.Store(new(func(deliver deliverFunc) ([]byte, error) {
			response, err := deliver()
			owner.vanish()
			time.Sleep(2500 * time.Millisecond)
			return response, err
		}))
		var large sync.WaitGroup
		defer large.Wait()
		large.Go(func() {
			if got, err := w.increment(sender, "9/large", 8<<10); got != "1" {
				w.report(needlessError, "the write with the large result returned %q, %v", got, err)
			}
		})
		time.Sleep(100 * time.Millisecond)
		if longest := slices.Max(w.latencies(3*time.Second, sender)); longest > 900*time.Millisecond {
			w.report(stuck, "another client has waited for %v", longest)
		}
	})
}

// impairFor makes a node slow in a random way for the given time.
func (w *world) impairFor(p *process, d time.Duration) {
	kind := w.draw(4)
	w.note("%s: slow in way %d", p, kind)
	switch kind {
	case 0:
		p.throttle()
	case 1:
		p.losePackets()
	case 2:
		p.slowDown(w.upTo(200 * time.Millisecond))
	case 3: // a pause that is about as long as the other nodes wait
		end := time.Now().Add(w.upTo(600 * time.Millisecond))
		p.stalls.Store(new(func() time.Duration { return max(0, time.Until(end)) }))
	}
	time.Sleep(d)
	p.heal()
}

// runSlowByTurns slows down one node after the other, and often the owner. No client of another node may get an error.
func runSlowByTurns(w *world) {
	checkTransactions(w, func(transact transactFunc) {
		var slowUntil sync.Map
		saboteur := func() error {
			p := w.pick()
			if owner := w.running(p.localHead().Ownership.Owner); owner != nil && w.draw(2) == 0 {
				p = owner
			}
			d := time.Second + w.upTo(3*time.Second)
			slowUntil.Store(p, time.Now().Add(d))
			w.impairFor(p, d)
			return nil
		}
		clients := w.clientsOnEachNode(func(p *process) error {
			began := time.Now()
			err := transact(p)
			if until, found := slowUntil.Load(p); found && began.Before(until.(time.Time)) {
				return nil // the history has the error
			}
			return err
		})
		w.withoutFaults(15*time.Second, append(clients, saboteur)...)
	})
}

// runDeadAndSlow crashes one member, and slows down another one. No client of the remaining nodes may get an error.
func runDeadAndSlow(w *world) {
	checkTransactions(w, func(transact transactFunc) {
		w.pick().crash()
		slow := w.pick()
		saboteur := func() error {
			w.impairFor(slow, 3*time.Second)
			return nil
		}
		clients := w.clientsOnEachNode(func(p *process) error {
			if err := transact(p); p != slow {
				return err
			}
			return nil // the history has the error
		})
		w.withoutFaults(12*time.Second, append(clients, saboteur)...)
	})
}

func TestMaintenanceStopsWaitingForItsWriteBackOnceThereIsAnOwner(t *testing.T) {
	check(t, func(w *world) {
		w.create()
		owner, sender := w.all()[0], w.all()[1]
		const pause = 20 * time.Second
		sender.writeBackPause.Store(int64(pause))
		must(w.increment(sender, "9/n", 0))
		began := time.Now()
		var maintainer sync.WaitGroup
		maintainer.Go(func() { sender.databases.Engine.SettleForMaintenance(context.Background(), database) })
		defer maintainer.Wait()
		time.Sleep(100 * time.Millisecond) // until the lane waits
		defer w.keepBusy(owner)()
		if _, err := w.increment(sender, "9/m", 0); err != nil || time.Since(began) >= pause {
			w.report(stuck, "the client has waited for maintenance for %v: %v", time.Since(began), err)
		}
	})
}

func TestLateMaintenanceDoesNotCompeteWithTheOwner(t *testing.T) {
	withBusyOwner(t, func(w *world, _, sender *process) {
		run := sender.databases.Engine.PlanMaintenance(context.Background(), database)
		time.Sleep(time.Second) // the owner commits further heads
		if err := run(); !store.IsContended(err) {
			w.report(stuck, "the maintenance was not left to the owner: %v", err)
		}
	})
}
