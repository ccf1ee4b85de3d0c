package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/protocol7/snakes/membership"
)

const (
	// maxLeaveOutage is how long a leave may stop writes, and maxLeaveTime how long it may take to finish
	// or be cancelled. Both count only while the working nodes are a majority.
	maxLeaveOutage = 15 * time.Second
	maxLeaveTime   = 40 * time.Second
	// recoveryTime covers the longest backoff of a pull, and the turns of all members to change the roster.
	recoveryTime = 90 * time.Second
)

// leave asks m to leave, and checks the time limits of the leave in the background.
func (w *world) leave(m *machine) {
	p := m.process.Load()
	if p == nil {
		return
	}
	if err := p.leaver.Check(); err != nil {
		w.note("%s refuses to leave: %v", m.name, err)
		return
	}
	w.note("%s starts to leave", m.name)
	var broken []string
	for _, other := range w.present() {
		if fault, age := other.disk.Load().currentFault(); fault != "" && age > hangReportDelay+time.Second {
			broken = append(broken, other.id())
		}
	}
	w.history.recordLeave(p.id, broken)
	p.leaver.Start()
	w.running.Go(func() {
		couldWriteSince := time.Now()
		for w.sleep(tick) && p.life.Err() == nil && p.isLeaving.Load() {
			switch couldWrite := time.Since(couldWriteSince); {
			case !w.hasWorkingMajority(p):
				couldWriteSince = time.Now()
			case couldWrite > maxLeaveOutage && time.Since(w.clients.lastWrite()) > maxLeaveOutage:
				w.fail("blocking leave: %s has stopped writes for %v\n%s", m.name, maxLeaveOutage, w.describe())
			case couldWrite > maxLeaveTime:
				w.fail("endless leave: %s is still leaving after %v\n%s", m.name, maxLeaveTime, w.describe())
			}
		}
	})
}

// hasWorkingMajority reports whether p works, and so does a majority of each of its rosters.
func (w *world) hasWorkingMajority(p *process) bool {
	isImpaired := func(id string) bool {
		member := w.processOf(id)
		return member == nil || !member.machine.isWorking()
	}
	for _, roster := range p.Snapshot().Rosters {
		if len(slices.DeleteFunc(slices.Clone(roster), isImpaired)) <= len(roster)/2 {
			return false
		}
	}
	return p.machine.isWorking()
}

// forget asks a random node to forget node id without force, and reports whether that has succeeded.
func (w *world) forget(id string) bool {
	all := w.processes()
	if len(all) == 0 {
		return false
	}
	p := all[rand.N(len(all))]
	if p.Forget(p.life, id, false) != nil {
		return false
	}
	w.note("%s forgets %s", p.machine.name, w.namesOf([]string{id}))
	return true
}

// forgetLost tries to forget the nodes that are listed although they no longer exist.
func (w *world) forgetLost() {
	var lost []string
	for _, p := range w.processes() {
		for _, member := range p.Snapshot().Members {
			exists := slices.ContainsFunc(w.present(), func(m *machine) bool { return m.id() == member.ID })
			if !exists && member.State == membership.Failed && !slices.Contains(lost, member.ID) {
				lost = append(lost, member.ID)
			}
		}
	}
	for _, id := range lost {
		w.forget(id)
	}
}

// checkHealthy returns nil if all machines run, are synced, and list exactly each other.
func (w *world) checkHealthy() error {
	machines := w.present()
	for _, m := range machines {
		p := m.process.Load()
		if p == nil || p.isLeaving.Load() {
			return fmt.Errorf("%s is down or leaving", m.name)
		}
		s := p.Snapshot()
		isUnwell := func(m membership.Member) bool { return !m.Live || !m.Synced || !m.Counted && !m.Replica }
		if len(s.Rosters) != 1 || len(s.Members) != len(machines) || slices.ContainsFunc(s.Members, isUnwell) {
			return fmt.Errorf("%s sees an unhealthy roster", m.name)
		}
	}
	return nil
}

// checkServing returns nil if some node serves all kinds of request.
func (w *world) checkServing() error {
	err := errors.New("no node is running")
	for _, p := range w.processes() {
		if err = w.clients.probe(p); err == nil {
			break
		}
	}
	return err
}

// checkRecovery waits for the temporary faults to end. The cluster must then serve without any help, and become
// healthy once the lost nodes are forgotten. It returns false, and requires neither, if more members were lost
// than the rosters tolerate.
func (w *world) checkRecovery() (isTolerable bool) {
	w.faults.Wait()
	require := func(what string, check func() error) {
		err := w.await(recoveryTime, func() error {
			if !w.history.isTolerable() {
				return nil
			}
			return check()
		})
		if err != nil {
			w.fail("%s: %v\n%s", what, err, w.describe())
		}
	}
	w.sleep(5 * time.Second) // the clients check the first moments after the faults in every program
	require("no service", w.checkServing)
	var healthySince time.Time
	require("no healthy roster", func() error {
		w.forgetLost()
		if err := w.checkHealthy(); err != nil || healthySince.IsZero() {
			healthySince = time.Now()
			return errors.Join(err, errors.New("the cluster is not stable"))
		}
		if time.Since(healthySince) < 2*time.Second {
			return errors.New("the cluster is not stable")
		}
		return w.checkServing()
	})
	if w.life.Err() == nil && w.checkHealthy() == nil {
		w.clients.readAll(w.processes()[0])
	}
	return w.history.isTolerable()
}
