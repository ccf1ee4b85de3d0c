package simulation

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/replication"
)

// temporarily injects a fault, and ends it after d. It does nothing to a machine that already has one.
func (w *world) temporarily(m *machine, what string, d time.Duration, inject, end func()) {
	if !m.isWorking() {
		return
	}
	w.note("%s %s for %v", m.name, what, d)
	inject()
	w.faults.Add(1)
	w.running.Go(func() {
		defer w.faults.Done()
		if w.sleep(d) && !m.isGone.Load() {
			w.note("%s recovers", m.name)
			end()
		}
	})
}

func (w *world) crash(m *machine, d time.Duration) {
	w.temporarily(m, "crashes", d, m.crash, func() { w.start(m) })
}

func (w *world) isolate(m *machine, d time.Duration) {
	w.temporarily(m, "is isolated", d, func() {
		m.isIsolated.Store(true)
		w.net.Isolate(m.address)
	}, func() {
		m.isIsolated.Store(false)
		w.net.Reconnect(m.address)
	})
}

// starve makes a machine miss writes, while the others still consider it healthy.
func (w *world) starve(m *machine, d time.Duration) {
	w.temporarily(m, "receives no records", d, func() { m.isStarved.Store(true) }, func() { m.isStarved.Store(false) })
}

// narrow makes writes reach only a bare majority of the members, which it returns.
func (w *world) narrow(d time.Duration) (majority []*machine) {
	members := slices.DeleteFunc(w.present(), func(m *machine) bool { return !m.isMember() })
	w.dice.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	majority = members[:min(len(members), len(members)/2+1)]
	for _, m := range w.present() {
		if !slices.Contains(majority, m) {
			w.starve(m, d)
		}
	}
	return majority
}

func (w *world) breakDisk(m *machine, fault replication.Disk, d time.Duration) {
	disk := m.disk.Load()
	w.temporarily(m, "has the disk fault '"+string(fault)+"'", d, func() { disk.setFault(fault) }, func() {
		disk.setFault("")
		if fault == replication.DiskFailed { // only a restart ends this state
			m.crash()
			w.sleep(tick)
			w.start(m)
		}
	})
}

// destroy loses a machine permanently. With isSilent, requests to its address time out instead of being refused.
func (w *world) destroy(m *machine, isSilent bool) {
	w.note("%s is lost (silent %t)", m.name, isSilent)
	w.history.recordDestroyed(m.id())
	m.isGone.Store(true)
	m.crash()
	if isSilent {
		w.net.Isolate(m.address)
	}
}

func TestAMachineThatIsLostWhileItStartsStaysDown(t *testing.T) {
	script(t, func(w *world) {
		var victim atomic.Pointer[machine]
		// A starting process derives its logger before it is registered with its machine.
		w.logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Off, SubloggerHook: func(l hclog.Logger) hclog.Logger {
			if m := victim.Swap(nil); m != nil {
				w.destroy(m, false)
			}
			return l
		}})
		m := w.form(3, 0, 0)[1]
		victim.Store(m)
		w.crash(m, time.Second)
		w.sleep(2 * time.Second)
		if !m.isGone.Load() || m.process.Load() != nil {
			w.fail("%s is still running", m.name)
		}
	})
}
