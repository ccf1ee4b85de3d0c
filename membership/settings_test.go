package membership_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/test/support/membertest"
)

var errExcluded = errors.New("excluded by the test")

// excludedWhile keeps a node out while isWrong is set and the responses of the members are or may become conclusive.
func excludedWhile(isWrong *atomic.Bool) option {
	isWrong.Store(true)
	return func(n *node) {
		n.config.CheckJoin = func(survey membership.JoinSurvey) error {
			if isWrong.Load() && (survey.IsConclusive || len(survey.Awaited) > 0) {
				return errExcluded
			}
			return nil
		}
	}
}

func TestExcludedNodesWaitUntilTheyAreCorrected(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		var isWrong atomic.Bool
		d := net.start(t, named("d"), seedsOf(a), excludedWhile(&isWrong))
		e := net.start(t, named("e"), seedsOf(a), excludedWhile(&isWrong))
		for _, cut := range [][]*node{nil, {b, c}, {a, b, c}} {
			net.heal()
			net.split(cut...)
			time.Sleep(longWait) // on the fake clock
			for _, n := range []*node{d, e} {
				if n.Snapshot().Joined() || !errors.Is(n.JoinProblem(), errExcluded) {
					t.Fatalf("with %d members unreachable: got %s and %v", len(cut), n.picture(), n.JoinProblem())
				}
			}
		}
		net.heal()
		isWrong.Store(false)
		await(t, "5: a=alive b=alive c=alive d=alive e=alive", a, d, e)
		must(t, d.JoinProblem())
	})
}

func TestJoinCheckIsInconclusiveWithoutAMajority(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		b.kill()
		c.kill()
		d := net.start(t, named("d"), seedsOf(a), excludedWhile(new(atomic.Bool)))
		until(t, func() string { return unless(d.Snapshot().Joined(), "got %v", d.JoinProblem()) })
	})
}

func TestJoinCheckAwaitsASlowMemberBesideADeadOne(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		c.kill()
		net.split(b)
		d := net.start(t, named("d"), seedsOf(a), excludedWhile(new(atomic.Bool)))
		time.Sleep(25 * pace) // several requests time out
		net.heal()
		time.Sleep(longWait) // on the fake clock
		if d.Snapshot().Joined() || !errors.Is(d.JoinProblem(), errExcluded) {
			t.Fatalf("got %s and %v", d.picture(), d.JoinProblem())
		}
	})
}

func TestJoinCheckExemptsReturningNodes(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, _, c *node) {
		awaitSaved(t, c, "a", "b", "c")
		c.stop()
		c = net.restart(t, c, excludedWhile(new(atomic.Bool)))
		await(t, "3: a=alive b=alive c=alive", a, c)
		c.stop()
		must(t, a.Forget(t.Context(), "c", false))
		c = net.start(t, named("c"), setAside(c), excludedWhile(new(atomic.Bool)))
		await(t, "3: a=alive b=alive c=alive", a, c)
	})
}

func TestMemberSendsChangedSettingsImmediately(t *testing.T) {
	simulateTrio(t, func(t *testing.T, _ *network, a, b, _ *node) {
		a.SetSettings("changed")
		if got, _ := b.Snapshot().Member(a.id); got.Settings != "changed" {
			t.Errorf("got the settings %q", got.Settings)
		}
	})
}

func TestMemberVotesToRemoveASuspectOnlyIfItCannotReachIt(t *testing.T) {
	simulateTrio(t, func(t *testing.T, _ *network, a, b, c *node) {
		isVetoed := func() bool {
			b.Failed(c.id, time.Now(), context.DeadlineExceeded)
			await(t, "3: a=alive b=alive c=suspect", b)
			_, err := b.HandleMessage(t.Context(), a.hello(), []byte(`{"agree":{"want":{"remove":"`+c.id+`"}}}`))
			return errors.Is(err, membership.ErrMemberAlive)
		}
		if !isVetoed() {
			t.Error("the removal of a responding member was not vetoed")
		}
		c.kill()
		time.Sleep(pace)
		if isVetoed() {
			t.Error("the removal of a crashed member was vetoed")
		}
	})
}

func TestSingleNodeThatCannotMergeStaysOutUntilTheOthersJoinIt(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		single := net.start(t)
		single.stop()
		others := net.startEach(t, newAddresses(2), seeds(newAddresses(2)...))
		awaitOneCluster(t, others...)
		single = net.restart(t, single, seedsOf(others...), func(n *node) {
			n.config.Writes = func() uint64 { return 1 }
			n.config.CheckMerge = func(context.Context, string, string) error { return errExcluded }
		})
		awaitApart(t, single, errExcluded.Error())
		for _, n := range others {
			n.kill()
		}
		time.Sleep(longWait) // the exclusion must outlast every timeout
		if single.Snapshot().Exclusion == nil || len(single.Fatal()) > 0 {
			t.Fatal("the node does not stay out while the other cluster is silent")
		}
		fresh := net.start(t, at(others[0].address), seedsOf(single))
		awaitOneCluster(t, single, fresh)
		must(t, single.JoinProblem())
	})
}

func TestExclusionSurvivesRestartsUntilOneWithoutSeeds(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		single := net.start(t)
		single.stop()
		others := net.startEach(t, newAddresses(2), seeds(newAddresses(2)...))
		awaitOneCluster(t, others...)
		cannotMerge := func(n *node) {
			n.config.Writes = func() uint64 { return 1 }
			n.config.CheckMerge = func(context.Context, string, string) error { return errExcluded }
		}
		single = net.restart(t, single, seedsOf(others...), cannotMerge)
		awaitApart(t, single, errExcluded.Error())
		for _, n := range others {
			n.kill()
		}
		for i, start := range []struct {
			seeds        []*node
			wantExcluded bool
		}{{others, true}, {others, true}, {nil, false}, {others, false}} {
			single.kill()
			single = net.restart(t, single, seedsOf(start.seeds...), cannotMerge)
			for range 2 {
				got := single.Snapshot().Exclusion
				if strings.Contains(fmt.Sprint(got), errExcluded.Error()) != start.wantExcluded {
					t.Fatalf("restart %d: got %v, want an exclusion: %t", i, got, start.wantExcluded)
				}
				time.Sleep(longWait) // on the fake clock
			}
		}
	})
}
