package simulation

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/cluster/lifecycle"
)

// drainTimeout is the default of a node.
const drainTimeout = 10 * time.Second

// stop shuts a machine down gracefully, and reports whether it has left its cluster.
func (w *world) stop(m *machine) (hasLeft bool) {
	p := m.process.Load()
	if p == nil {
		return false
	}
	w.note("%s stops", m.name)
	p.isStopping.Store(true)
	usual, limit := lifecycle.SurplusTimes(drainTimeout)
	ctx, cancel := context.WithTimeout(p.life, usual)
	defer cancel()
	ctx, cancel = p.leaver.ExtendForQuorum(ctx, time.Now().Add(limit))
	defer cancel()
	context.AfterFunc(p.life, cancel)
	p.SetDraining(true)
	w.sleep(w.balancerTime)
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
	w.balancerTime = oneOf(w, 0, drainTimeout/3)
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

// stopBlue adds three members to three, lets disturb prepare a fault, and stops the old members together. It
// returns how many have left, and how long that took. It restarts the others only if they are needed for a quorum.
func (w *world) stopBlue(disturb func()) (left int, took time.Duration) {
	old := w.form(3, 0, 3)
	w.clients.start()
	w.addSurplus(3, 3)
	w.balancerTime = drainTimeout / 3
	disturb()
	began := time.Now()
	stayed := w.stopTogether(old)
	took = time.Since(began)
	w.loseMessages("")
	w.sleep(tick)
	for _, m := range stayed {
		if len(stayed) == len(old) {
			w.start(m)
		} else {
			m.isGone.Store(true)
		}
	}
	return len(old) - len(stayed), took
}

func TestOldMembersKeepTheQuorumOnSlowLinks(t *testing.T) {
	script(t, func(w *world) {
		w.net.Latency = 100 * time.Millisecond
		if left, took := w.stopBlue(func() {}); left == 0 || took > drainTimeout {
			w.fail("lost quorum or slow exit: %d old members have left in %v", left, took)
		}
	})
}

// The first attempt to leave fails, because the roster cannot change for longer than a member rejects writes.
func TestSurplusMembersKeepTryingWhileTheQuorumNeedsThem(t *testing.T) {
	const outage = 18 * time.Second
	script(t, func(w *world) {
		w.net.Latency = 100 * time.Millisecond
		left, took := w.stopBlue(func() {
			w.loseMessages(anyPhase)
			time.AfterFunc(outage, func() { w.loseMessages("") })
		})
		if left == 0 {
			w.fail("lost quorum: all old members have stayed")
		}
		if left > 1 {
			w.fail("slow exit: %d old members have left in %v, although one is enough", left, took)
		}
	})
}

func TestSurplusMembersStopWithinThreeDrainTimeouts(t *testing.T) {
	script(t, func(w *world) {
		if _, took := w.stopBlue(func() { w.loseMessages(anyPhase) }); took < 2*drainTimeout || took > 3*drainTimeout {
			w.fail("wrong outcome: the old members have stopped after %v", took)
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
