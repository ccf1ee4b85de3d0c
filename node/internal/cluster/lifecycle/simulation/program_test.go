package simulation

import (
	"flag"
	"fmt"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/seed"
)

var (
	programs = flag.Int("programs", 10, "the number of random programs")
	logs     = flag.Bool("logs", false, "print the logs of the nodes")
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(1000) // the heap is small, and collecting it often takes a fifth of the time
	m.Run()
}

func TestRandomPrograms(t *testing.T) { runPrograms(t, *programs) }

// runPrograms runs the first n programs of the series, each as a subtest that is named after its seed.
func runPrograms(t *testing.T, n int) {
	ran := 0
	tolerable := 0
	for seed := range seed.Series(n) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, seed, func(w *world) {
				ran++
				if w.playRandomProgram() {
					tolerable++
				}
			})
		})
	}
	t.Logf("%d programs, of which %d lost too many members to require recovery", ran, ran-tolerable)
	if ran >= 20 && tolerable < ran*2/3 {
		t.Errorf("only %d of %d programs have checked the recovery", tolerable, ran)
	}
}

// lastingTime is the duration of a disk fault that outlasts a leave.
const lastingTime = maxLeaveTime + 10*time.Second

var diskFaults = []replication.Disk{
	replication.DiskFull, replication.DiskFull, replication.DiskFailed, replication.DiskHangs,
}

// operations start a change of the roster. target is a random member.
var operations = []func(w *world, target *machine){
	(*world).grow, (*world).grow, (*world).grow,
	(*world).replace,
	(*world).shrink, (*world).shrink, (*world).shrink,
	(*world).forgetLostMember,
	(*world).rejoin,
	(*world).growBesideLaggards,
	(*world).shrinkBesideLaggards, (*world).shrinkBesideLaggards,
	(*world).replaceIsolatedMember,
}

func oneOf[T any](w *world, choices ...T) T { return choices[w.dice.IntN(len(choices))] }

func (w *world) chance(outOf int) bool { return w.dice.IntN(outOf) == 0 }

// playRandomProgram forms a cluster, starts one operation, and aims up to three faults at its steps. It returns
// the result of checkRecovery.
func (w *world) playRandomProgram() (isTolerable bool) {
	w.net.Latency = oneOf[time.Duration](w, 0, 1, 4, 16, 40) * time.Millisecond
	n := oneOf(w, 3, 3, 3, 4, 4, 5, 5)
	l := oneOf(w, noSeed, oneSeed, twoSeeds, threeSeeds, oneName, sharedName)
	w.clients.start()
	members := w.formAs(l, n, oneOf(w, 0, 0, 1), oneOf(w, 0, n), oneOf(w, 0, 2*time.Second))
	w.sleep(time.Second)
	choices := operations
	if members[0].size > 0 {
		choices = append(slices.Clone(choices), (*world).deploy, (*world).deploy)
	}
	if w.chance(3) {
		choices = l.seedOperations()
	}
	oneOf(w, choices...)(w, oneOf(w, members...))
	mayLose := true
	for range 1 + w.dice.IntN(3) {
		victim := w.awaitSteps(w.dice.IntN(oneOf(w, 6, 20, 40)))
		if victim == nil || victim.isGone.Load() || w.chance(2) {
			victim = oneOf(w, w.present()...)
		}
		duration := oneOf[time.Duration](w, 300, 1000, 3000, 8000, 15000) * time.Millisecond
		switch kind := w.dice.IntN(9); {
		case kind < 3 && mayLose && w.history.isTolerable(victim.id()):
			mayLose = false
			w.destroy(victim, w.chance(2))
		case kind < 5:
			w.crash(victim, duration)
		case kind == 5:
			w.isolate(victim, duration)
		case kind == 6:
			w.starve(victim, duration)
		case kind == 7:
			w.narrow(duration)
		default:
			w.breakDisk(victim, oneOf(w, diskFaults...), oneOf(w, duration, duration, lastingTime))
		}
	}
	return w.checkRecovery()
}

// grow adds up to three nodes. With --cluster-size, they have either the old size or the new one.
func (w *world) grow(target *machine) {
	n := 1 + w.dice.IntN(3)
	size := target.size
	if size > 0 {
		size += oneOf(w, 0, n)
	}
	for range n {
		w.add(&machine{size: size})
	}
}

// growBesideLaggards delays the promotions, so that the learners miss writes after they have caught up.
func (w *world) growBesideLaggards(target *machine) {
	w.addLearners(2+w.dice.IntN(2), target.size)
	w.narrow(oneOf(w, 3*time.Second, 15*time.Second))
	w.sleep(time.Second)
	w.loseMessages("")
}

// shrinkBesideLaggards removes members of the bare majority that has the latest writes, as many as the roster tolerates.
// They all either leave or are lost.
func (w *world) shrinkBesideLaggards(target *machine) {
	tolerated := (len(target.view().Rosters[0]) - 1) / 2
	majority := w.narrow(oneOf(w, 15*time.Second, 30*time.Second))
	w.sleep(2 * time.Second)
	remove := oneOf(w, w.leave, w.forgetLostMember)
	for _, m := range majority[:tolerated] {
		remove(m)
		w.sleep(oneOf(w, time.Second, 4*time.Second))
	}
}

// replaceIsolatedMember starts a node with the name of a member that is only isolated. Another member may miss the outcome.
func (w *world) replaceIsolatedMember(target *machine) {
	w.isolate(target, 30*time.Second)
	w.sleep(12 * time.Second)
	w.add(&machine{name: target.name, size: target.size})
	for range 40 {
		if m := w.awaitSteps(1); m == nil {
			return
		} else if len(m.view().Rosters) > 1 && w.chance(2) {
			w.isolate(m, 15*time.Second)
			return
		}
	}
}

// replace loses a member, and starts a successor with its name, its address, both or neither.
func (w *world) replace(target *machine) {
	w.destroy(target, w.chance(2))
	w.sleep(oneOf(w, tick, 2*time.Second, 10*time.Second))
	w.add(&machine{name: oneOf(w, target.name, ""), address: oneOf(w, target.address, ""), size: target.size})
}

// shrink makes a member leave, often just after something else has happened to the cluster.
func (w *world) shrink(target *machine) {
	other := oneOf(w, slices.DeleteFunc(w.present(), func(m *machine) bool { return m == target })...)
	switch w.dice.IntN(6) {
	case 0:
		w.destroy(other, w.chance(2))
		w.sleep(oneOf[time.Duration](w, 1, 200, 1000) * time.Millisecond)
	case 1:
		w.breakDisk(other, oneOf(w, diskFaults...), lastingTime)
		w.sleep(oneOf(w, time.Millisecond, hangReportDelay+2*time.Second))
	case 2:
		w.leave(other)
	case 3:
		w.add(&machine{size: target.size})
		w.awaitSteps(w.dice.IntN(25))
	}
	w.leave(target)
}

func (w *world) forgetLostMember(target *machine) {
	w.destroy(target, w.chance(2))
	w.sleep(5 * time.Second)
	w.keepForgetting(target.id())
}

// rejoin removes a member that then returns. It either leaves, or is forgotten while it is down.
func (w *world) rejoin(target *machine) {
	if w.chance(2) {
		target.rejoins = true
		w.leave(target)
		return
	}
	w.crash(target, 12*time.Second)
	w.keepForgetting(target.id())
	w.sleep(oneOf(w, 5*time.Second, 12*time.Second))
}

// keepForgetting retries for ten seconds in the background to forget node id.
func (w *world) keepForgetting(id string) {
	w.faults.Add(1)
	w.running.Go(func() {
		defer w.faults.Done()
		deadline := time.Now().Add(10 * time.Second)
		for !w.forget(id) && time.Now().Before(deadline) {
			w.sleep(tick)
		}
	})
}
