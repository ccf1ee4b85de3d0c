package engine_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
)

// announce applies mark to each member in the views of all nodes.
func (w *world) announce(mark func(*replication.Member)) {
	w.markMember.Store(&mark)
	for _, p := range w.all() {
		p.members.update(func() {})
	}
}

func TestAMemberThatWarmsUpDoesNotStayTheOwner(t *testing.T) {
	check(t, func(w *world) {
		first := w.startOwner()
		w.announce(func(m *replication.Member) { m.WarmingUp = m.ID == first.id })
		w.latencies(5*time.Second, w.all()...)
		if owner := first.localHead().Ownership.Owner; owner == first.id || owner == "" {
			w.report(stuck, "the owner is %q, want a ready member", owner)
		}
	})
}

func TestAWarmMemberSucceedsAFailedOwner(t *testing.T) {
	for range 8 { // either member may notice the failure first
		check(t, func(w *world) {
			first := w.startOwner()
			others := w.allBut(first)
			cold := others[0]
			warm := others[1]
			w.announce(func(m *replication.Member) { m.Cold = m.ID == cold.id })
			first.vanish()
			w.latencies(time.Second, cold, cold, cold, warm)
			if owner := cold.localHead().Ownership.Owner; owner != warm.id {
				w.report(stuck, "the owner is %q, want the warm member %q", owner, warm.id)
			}
		})
	}
}

func TestColdNodesKeepAnOwnerThatReadsFiles(t *testing.T) {
	slowDisk := func(p *process) {
		p.beforeApply.Store(new(func(replication.Record) error {
			time.Sleep(150 * time.Millisecond)
			return nil
		}))
	}
	for name, c := range map[string]struct {
		impair                         func(*process)
		isReading, areCold, isReplaced bool
	}{
		"all are cold":             {slowDisk, true, true, false},
		"the others are warm":      {slowDisk, true, false, true},
		"the owner reads no files": {slowDisk, false, true, true},
		"lookups lag too":          {(*process).throttle, true, true, false},
		"the owner vanishes":       {(*process).vanish, true, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			check(t, func(w *world) {
				owner := w.startOwner()
				term := owner.localHead().Ownership.Term
				w.announce(func(m *replication.Member) {
					m.Cold = c.areCold || m.ID == owner.id
					m.Reading = c.isReading && m.ID == owner.id
				})
				c.impair(owner)
				others := w.allBut(owner)
				var writers sync.WaitGroup
				defer writers.Wait()
				writers.Go(func() { // only a node with writes of its own notices a slow disk
					w.withoutFaults(6*time.Second, func() error {
						_, err := others[0].Put(context.Background(), "ordinary", nil, "", replication.LevelQuorum)
						return err
					})
				})
				w.latencies(6*time.Second, others...)
				if isReplaced := others[0].localHead().Ownership.Term != term; isReplaced != c.isReplaced {
					w.report(stuck, "the owner was replaced: %t, want %t", isReplaced, c.isReplaced)
				}
			})
		})
	}
}

func TestOnlyAFasterMemberReplacesAnOwnerWithSlowReads(t *testing.T) {
	for name, c := range map[string]struct{ isSlow, isFast, usesReplicas bool }{
		"one disk is slow":             {true, true, false},
		"all disks are slow":           {true, false, false},
		"the owner is fast enough":     {false, true, false},
		"replicas, one disk is slow":   {true, true, true},
		"replicas, all disks are slow": {true, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			check(t, func(w *world) {
				owner := w.startOwner()
				clients := w.allBut(owner)
				successor := clients[1]
				if c.usesReplicas {
					clients = nil
					for range 2 {
						m := w.newMachine()
						m.isReplica = true
						clients = append(clients, w.start(m, owner.ledger.Roster()))
					}
					w.await(stuck, w.checkSynced)
					w.latencies(3*time.Second, append(clients, owner)...)
				}
				w.announce(func(m *replication.Member) {
					m.Cold = true
					m.Reading = m.ID == owner.id
					m.SlowReads = c.isSlow && m.ID == owner.id
					m.FastReads = c.isFast && m.ID == successor.id
				})
				w.latencies(3*time.Second, clients...)
				want := owner
				if c.isSlow && c.isFast {
					want = successor
				}
				if got := successor.localHead().Ownership.Owner; got != want.id {
					w.report(stuck, "the owner is %q, want %q", got, want.id)
				}
			})
		})
	}
}
