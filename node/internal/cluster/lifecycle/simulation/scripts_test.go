package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/test/support/membertest"
)

// These are parts of the messages of a roster change, and of its second phase.
const (
	anyPhase    = `"agree"`
	acceptPhase = `"next"`
)

// rosterNews is part of the messages that announce a roster.
const rosterNews = `"news"`

// script runs a program that must recover.
func script(t *testing.T, program func(w *world)) {
	simulate(t, 0, func(w *world) {
		program(w)
		if !w.checkRecovery() {
			w.fail("the script has lost too many members")
		}
	})
}

// require aborts the program unless condition becomes true within a minute.
func (w *world) require(what string, condition func() bool) {
	err := w.await(time.Minute, func() error {
		if !condition() {
			return errors.New("timed out waiting for " + what)
		}
		return nil
	})
	if err != nil {
		w.fail("%v\n%s", err, w.describe())
		w.abort()
	}
}

// catch is like require, but returns before any message can follow the moment at which condition became true.
func (w *world) catch(what string, condition func() bool) {
	deadline := time.Now().Add(10 * time.Second)
	for !condition() && w.sleep(membertest.MinDelay/2) {
		if time.Now().After(deadline) {
			w.fail("timed out waiting for %s", what)
		}
	}
}

// loseMessages drops the membership messages that contain text, or none if it is empty.
func (w *world) loseMessages(text string) {
	w.net.Lose(func(message string) bool { return text != "" && strings.Contains(message, text) })
}

// addLearners starts n nodes and waits until they have caught up. They are not promoted until the next call of
// loseMessages.
func (w *world) addLearners(n, size int) (learners []*machine) {
	w.loseMessages(anyPhase)
	for range n {
		learners = append(learners, w.add(&machine{size: size}))
	}
	for _, m := range learners {
		w.require("a synced learner", func() bool { return m.view().Synced })
	}
	return learners
}

// addNewcomer adds a member that cannot catch up as a member for d.
func (w *world) addNewcomer(size int, d time.Duration) *machine {
	m := w.addLearners(1, size)[0]
	w.starve(m, d)
	w.loseMessages("")
	w.require("the promotion", m.isMember)
	return m
}

// view returns the view of the running process, or an empty one.
func (m *machine) view() *replication.View {
	if p := m.process.Load(); p != nil {
		return p.View()
	}
	return new(replication.View)
}

func (m *machine) isMember() bool { return m.view().InForce(m.id()) }

func TestGrowthSurvivesLoss(t *testing.T) {
	for _, test := range []struct{ members, newcomers, lost int }{{3, 2, 1}, {4, 3, 1}, {5, 2, 2}} {
		t.Run(fmt.Sprintf("%+v", test), func(t *testing.T) {
			script(t, func(w *world) {
				old := w.form(test.members, 0, 0)
				w.clients.start()
				for _, m := range w.addLearners(test.newcomers, 0) {
					w.starve(m, 10*time.Second)
				}
				w.loseMessages("")
				w.sleep(8 * time.Second)
				for _, m := range old[:test.lost] {
					w.destroy(m, true)
				}
			})
		})
	}
}

func TestGrowthSurvivesLossWhileNewcomerIsDown(t *testing.T) {
	script(t, func(w *world) {
		old := w.form(3, 0, 0)
		w.clients.start()
		newcomer := w.addNewcomer(0, 10*time.Second)
		newcomer.crash()
		w.starve(w.addLearners(1, 0)[0], 10*time.Second)
		w.loseMessages("")
		w.sleep(8 * time.Second)
		w.destroy(old[0], true)
		w.start(newcomer)
	})
}

func TestGrowthSurvivesLossBetweenPhases(t *testing.T) {
	script(t, func(w *world) {
		old := w.form(3, 0, 0)
		w.clients.start()
		w.addNewcomer(0, 20*time.Second)
		learner := w.addLearners(1, 0)[0]
		w.loseMessages(acceptPhase)
		w.sleep(10 * time.Second)
		w.destroy(slices.MinFunc(old, func(a, b *machine) int { return strings.Compare(a.id(), b.id()) }), true)
		w.crash(learner, time.Second) // a synced learner would be a source for the proposed roster
		w.loseMessages("")
	})
}

func TestLostNewcomerDoesNotBlockGrowth(t *testing.T) {
	for _, size := range []int{0, 5} {
		t.Run(fmt.Sprint("size ", size), func(t *testing.T) {
			script(t, func(w *world) {
				w.form(3, 0, min(size, 3))
				w.clients.start()
				for _, m := range w.present() { // --cluster-size 3 would remove the newcomer as a surplus member
					m.size = size
					w.crash(m, tick)
					w.sleep(5 * time.Second)
				}
				w.destroy(w.addNewcomer(size, 10*time.Second), true)
				next := w.add(&machine{size: size})
				if size > 0 {
					w.require("the replacement without an operator", next.isMember)
				}
			})
		})
	}
}

func TestLeaveWaitsForNewcomer(t *testing.T) {
	script(t, func(w *world) {
		old := w.form(3, 0, 0)
		w.clients.start()
		w.addNewcomer(0, 10*time.Second)
		w.leave(old[0])
		w.sleep(5 * time.Second)
		w.destroy(old[1], true)
	})
}

// Without the leaver and the lost member, the rest of four members cannot complete the change.
func TestLeaverCrashesAfterTheDecision(t *testing.T) {
	script(t, func(w *world) {
		old := w.form(4, 0, 0)
		w.destroy(old[3], false)
		w.leave(old[0])
		w.catch("the decision", func() bool { return !old[0].isMember() })
		w.crash(old[0], time.Second)
	})
}

// Only one member learns of the removal at first, and that member is lost.
func TestLeaverStaysUntilEnoughMembersKnow(t *testing.T) {
	script(t, func(w *world) {
		w.net.Latency = 10 * time.Millisecond // so that all members accept before any learns the decision
		old := w.form(4, 0, 0)
		w.leave(old[0])
		w.catch("the proposal", func() bool { return len(old[2].view().Rosters) > 1 && len(old[3].view().Rosters) > 1 })
		old[2].crash()
		old[3].crash()
		w.sleep(5 * time.Second)
		w.destroy(old[1], false)
		w.start(old[2])
		w.start(old[3])
	})
}

func TestLeaveBesideBrokenDisk(t *testing.T) {
	for _, fault := range slices.Compact(slices.Clone(diskFaults)) {
		for _, members := range []int{3, 4} {
			for _, lead := range []time.Duration{0, 10 * time.Second} {
				t.Run(fmt.Sprintf("%s %v earlier of %d", fault, lead, members), func(t *testing.T) {
					script(t, func(w *world) {
						old := w.form(members, 0, 0)
						w.clients.start()
						w.starve(old[1], time.Second) // so that it lacks writes
						w.sleep(time.Second - time.Millisecond)
						old[1].isStarved.Store(false)
						w.breakDisk(old[1], fault, lead+lastingTime)
						w.sleep(lead)
						w.leave(old[0])
						w.sleep(maxLeaveTime)
						if hasLeft := old[0].isGone.Load(); hasLeft != (members == 4) {
							w.fail("wrong outcome: has left: %t", hasLeft)
						}
					})
				})
			}
		}
	}
}

// A member receives no records, and nothing reports that fault. It only gets the write that the first handoff waits
// for, so the second handoff stalls.
func TestLeaveIsCancelledIfHandoffStalls(t *testing.T) {
	script(t, func(w *world) {
		old := w.form(3, 0, 0)
		p := old[0].process.Load()
		old[1].isStarved.Store(true)
		first := p.writeLocally("first")
		w.leave(old[0])
		w.sleep(time.Second)
		p.writeLocally("second")
		old[1].process.Load().Replication.Replica.Write(first)
		w.require("the second handoff", p.leaver.IsFrozen)
		if p.Replication.Replica.Write(first)[0].Err == nil {
			w.fail("%s accepts a write during its last handoff", old[0].name)
		}
		w.clients.start()
		w.sleep(maxLeaveOutage)
		if err := w.clients.write(p, w.clients.newRegister()); err != nil || p.isLeaving.Load() {
			w.fail("blocking leave: %v", err)
		}
		old[1].isStarved.Store(false)
	})
}

// writeLocally stores a write that no other node has.
func (p *process) writeLocally(key string) []replication.Record {
	records := []replication.Record{{Key: key, Value: []byte("v")}}
	records[0].Version.Timestamp = p.clock.Next()
	records[0].Version.Dot = p.Replication.Replica.NewDot()
	p.Replication.Replica.Write(records)
	return records
}

func TestNoLeaveAfterDeath(t *testing.T) {
	for _, isSilent := range []bool{false, true} {
		t.Run(fmt.Sprint("silent ", isSilent), func(t *testing.T) {
			script(t, func(w *world) {
				old := w.form(3, 0, 0)
				w.sleep(3 * time.Second) // without clients, no handoff or request reveals the death
				w.destroy(old[2], isSilent)
				w.leave(old[1])
			})
		})
	}
}

// Only a and b have a write. The newcomer replaces b, and must not count for reads before it has pulled from a.
func TestNewcomerPullsFromEnoughMembers(t *testing.T) {
	script(t, func(w *world) {
		old := w.form(3, 0, 3)
		a, b, c := old[0], old[1], old[2]
		newcomer := w.addLearners(1, 3)[0]
		c.isStarved.Store(true)
		newcomer.isStarved.Store(true)
		r := w.clients.newRegister()
		if err := w.clients.write(a.process.Load(), r); err != nil {
			w.fail("cannot write: %v", err)
		}
		w.destroy(b, false)
		w.sleep(10 * time.Second)
		w.loseMessages("")
		w.require("the replacement", newcomer.isMember)
		w.isolate(a, time.Minute)
		c.isStarved.Store(false)
		newcomer.isStarved.Store(false)
		for range 50 {
			w.sleep(time.Second)
			_ = w.clients.read(c.process.Load(), r) // it has no quorum
		}
	})
}

// Only three of five members have a write, and two of them are lost. The other two must not become a quorum without it.
func TestForgettingKeepsWrites(t *testing.T) {
	simulate(t, 0, func(w *world) {
		old := w.form(5, 0, 0)
		w.starve(old[3], time.Minute)
		w.starve(old[4], time.Minute)
		r := w.clients.newRegister()
		if err := w.clients.write(old[0].process.Load(), r); err != nil {
			w.fail("cannot write: %v", err)
		}
		for _, m := range old[:2] {
			w.forgetLostMember(m)
			w.sleep(12 * time.Second)
		}
		w.isolate(old[2], 20*time.Second)
		for range 15 {
			w.sleep(time.Second)
			_ = w.clients.read(old[3].process.Load(), r) // it may have no quorum
		}
	})
}

// One member accepts a replacement, and then misses both the outcome and a write. It must not form a majority with
// the replaced member, which lacks that write too.
func TestMemberThatMissesAReplacementServesNoOldData(t *testing.T) {
	script(t, func(w *world) {
		old := w.form(3, 0, 0)
		replaced := old[2]
		w.isolate(replaced, 30*time.Second)
		w.sleep(12 * time.Second)
		w.loseMessages(anyPhase)
		successor := w.add(&machine{name: replaced.name})
		w.require("a synced learner", func() bool { return successor.view().Synced })
		w.loseMessages(rosterNews)
		knowsOutcome := func(m *machine) bool { return m.view().InForce(successor.id()) }
		w.catch("the replacement", func() bool { return slices.ContainsFunc(old[:2], knowsOutcome) })
		aware, unaware := old[0], old[1]
		if knowsOutcome(unaware) {
			aware, unaware = unaware, aware
		}
		w.starve(unaware, time.Second)
		if err := w.clients.write(aware.process.Load(), w.clients.newRegister()); err != nil {
			w.fail("cannot write: %v", err)
		}
		w.inspectStores()
		w.loseMessages("")
	})
}
