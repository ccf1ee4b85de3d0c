package simulation

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"
)

// surplusTime is the part of the default drain timeout in which a stopping member may leave.
const surplusTime = 7 * time.Second

// stop shuts a machine down gracefully, and reports whether it has left its cluster.
func (w *world) stop(m *machine) (hasLeft bool) {
	p := m.process.Load()
	if p == nil {
		return false
	}
	w.note("%s stops", m.name)
	p.isStopping.Store(true)
	ctx, cancel := context.WithTimeout(p.life, surplusTime)
	defer cancel()
	hasLeft = p.leaver.LeaveIfSurplus(ctx, func() error {
		w.history.recordLeave(p.id, nil)
		return nil
	})
	if s := p.Snapshot(); hasLeft && s.Known() < m.size && p.life.Err() == nil {
		w.fail("below the size: %s has left %s", m.name, w.namesOf(s.Rosters[0]))
	}
	p.stops <- struct{}{}
	<-p.life.Done()
	return hasLeft
}

// stopTogether stops machines concurrently, and returns those that have stayed members. The others are gone.
func (w *world) stopTogether(machines []*machine) (stayed []*machine) {
	var stopping sync.WaitGroup
	for _, m := range machines {
		stopping.Go(func() { m.isGone.CompareAndSwap(false, w.stop(m)) })
	}
	stopping.Wait()
	return slices.DeleteFunc(slices.Clone(machines), func(m *machine) bool { return m.isGone.Load() })
}

// addSurplus adds n members beyond the size, and waits until they are ready.
func (w *world) addSurplus(n, size int) (added []*machine) {
	for range n {
		added = append(added, w.add(&machine{size: size}))
	}
	w.require("the new members", func() bool { return w.checkHealthy() == nil })
	return added
}

// deploy adds up to three members and then stops all old ones together. Those that stay members start again.
func (w *world) deploy(target *machine) {
	old := slices.DeleteFunc(w.present(), func(m *machine) bool { return m.isReplica })
	w.addSurplus(1+w.dice.IntN(3), target.size)
	w.faults.Add(1)
	w.running.Go(func() {
		defer w.faults.Done()
		stayed := w.stopTogether(old)
		w.sleep(time.Second)
		for _, m := range stayed {
			w.start(m)
		}
	})
}

func TestOldMembersStopTogether(t *testing.T) {
	script(t, func(w *world) {
		w.net.Latency = 4 * time.Millisecond
		old := w.form(3, 0, 3)
		w.clients.start()
		w.addSurplus(3, 3)
		if stayed := w.stopTogether(old); len(stayed) > 0 {
			w.fail("lost quorum: %d old members have stayed\n%s", len(stayed), w.describe())
		}
	})
}

func TestConcurrentStopsKeepTheSize(t *testing.T) {
	script(t, func(w *world) {
		old := w.form(3, 0, 3)
		w.clients.start()
		w.addSurplus(2, 3)
		stayed := w.stopTogether(old)
		if len(stayed) != 1 {
			w.fail("wrong outcome: %d old members have stayed, want 1", len(stayed))
		}
		for _, m := range stayed {
			w.start(m)
		}
	})
}

func TestStoppingMemberStaysForALargerSize(t *testing.T) {
	script(t, func(w *world) {
		old := w.form(3, 0, 3)
		w.addSurplus(1, 4)
		if w.stop(old[0]) {
			w.fail("below the size: %s has ignored the size of another member", old[0].name)
		}
		w.sleep(tick)
		w.start(old[0])
	})
}

// Only one new member has a write, so the old ones must not all leave.
func TestStoppingMembersStayUntilTheOthersHaveTheirWrites(t *testing.T) {
	script(t, func(w *world) {
		old := w.form(3, 0, 3)
		for _, m := range w.addSurplus(3, 3)[1:] {
			w.starve(m, 15*time.Second)
		}
		if err := w.clients.write(old[0].process.Load(), w.clients.newRegister()); err != nil {
			w.fail("cannot write: %v", err)
		}
		stayed := w.stopTogether(old)
		w.sleep(time.Second)
		for _, m := range stayed {
			w.start(m)
		}
	})
}
