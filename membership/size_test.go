package membership_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/test/support/membertest"
)

func sized(size int) option { return func(n *node) { n.config.ClusterSize = size } }

// fleet starts nodes named a, b, c and so on, each at a new address.
type fleet struct {
	*network
	t       *testing.T
	options []option
	running []*node
	started int
}

// simulateFleet runs a test with one member for each of sizes, its Config.ClusterSize.
func simulateFleet(t *testing.T, sizes []int, test func(t *testing.T, f *fleet), options ...option) {
	t.Helper()
	membertest.Simulate(t, func(t *testing.T) {
		f := &fleet{network: newNetwork(), t: t, options: options}
		for _, size := range sizes {
			f.add(size)
			f.awaitMembers()
		}
		test(t, f)
	})
}

// add starts a node that joins through all running nodes, as with a DNS name.
func (f *fleet) add(size int, options ...option) *node {
	name := fmt.Sprint("n", f.started)
	if f.started < 26 {
		name = string(rune('a' + f.started))
	}
	f.started++
	address := fmt.Sprintf("127.0.1.%d:9000", f.started)
	n := f.start(f.t, slices.Concat([]option{named(name), at(address), sized(size), seedsOf(f.running...)}, f.options, options)...)
	f.running = append(f.running, n)
	return n
}

// end stops or kills a running node and returns it.
func (f *fleet) end(i int, how func(*node)) *node {
	n := f.running[i]
	f.running = slices.Delete(f.running, i, i+1)
	how(n)
	return n
}

// awaitMembers waits until the running nodes are exactly the members, and are synced.
func (f *fleet) awaitMembers() {
	f.t.Helper()
	for _, n := range f.running {
		until(f.t, func() string {
			s := n.Snapshot()
			isMissing := func(other *node) bool { m, _ := s.Member(other.id); return !m.Counted || !m.Live || !m.Synced }
			return unless(s.Known() == len(f.running) && !slices.ContainsFunc(f.running, isMissing), "%s sees %s", n.config.Name, n.picture())
		})
	}
}

// keeps fails the test if a node's picture changes from want within a time in which every member
// would have had its turn to act.
func (f *fleet) keeps(want string) {
	f.t.Helper()
	await(f.t, want, f.running...)
	time.Sleep(30 * pace)
	await(f.t, want, f.running...)
}

func TestReplacementsKeepTheClusterSize(t *testing.T) {
	for name, how := range map[string]func(*node){"stopped": (*node).stop, "killed": (*node).kill} {
		t.Run(name+" before the new node starts", func(t *testing.T) {
			simulateFleet(t, []int{3, 3, 3}, func(t *testing.T, f *fleet) {
				for range 4 {
					survivor := f.running[1]
					changes := survivor.Stats().RosterChanges
					f.end(0, how)
					f.add(3) // before gossip has detected a failure
					f.awaitMembers()
					if got := survivor.Stats().RosterChanges - changes; got != 1 {
						t.Errorf("got %d roster changes, want one that adds and removes", got)
					}
				}
			})
		})
		t.Run(name+" after the new node has joined", func(t *testing.T) {
			simulateFleet(t, []int{3, 3, 3}, func(t *testing.T, f *fleet) {
				for range 4 {
					f.add(3)
					f.awaitMembers()
					f.end(0, how)
					f.awaitMembers()
				}
			})
		})
	}
}

func TestMemberThatHasBeenDownLongestIsReplaced(t *testing.T) {
	for first, want := range map[int]string{
		0: "5: b=stopped c=alive d=alive e=alive f=alive",
		1: "5: a=stopped c=alive d=alive e=alive f=alive",
	} {
		simulateFleet(t, []int{5, 5, 5, 5, 5}, func(t *testing.T, f *fleet) {
			f.end(first, (*node).stop)
			time.Sleep(10 * pace)
			f.end(0, (*node).stop)
			f.add(5)
			f.keeps(want)
		})
	}
}

func TestClusterAtOrBelowItsSizeKeepsMembersThatAreDown(t *testing.T) {
	simulateFleet(t, []int{5, 5, 5, 5}, func(t *testing.T, f *fleet) {
		a := f.end(0, (*node).stop)
		f.add(5)
		f.keeps("5: a=stopped b=alive c=alive d=alive e=alive")
		f.running = append(f.running, f.restart(t, a, sized(5)))
		f.awaitMembers()
	})
}

func TestLargestClusterSizeApplies(t *testing.T) {
	simulateFleet(t, []int{3, 3, 3, 5}, func(t *testing.T, f *fleet) {
		f.end(0, (*node).stop)
		f.keeps("4: a=stopped b=alive c=alive d=alive")
		f.add(3)
		f.keeps("5: a=stopped b=alive c=alive d=alive e=alive")
		f.end(2, (*node).stop) // the only node that has size 5
		f.awaitMembers()
	})
}

// Nodes without a size, like those of earlier releases, promote the new node and agree to the removal.
func TestOneNodeWithAClusterSizeIsEnough(t *testing.T) {
	simulateFleet(t, []int{0, 0, 0}, func(t *testing.T, f *fleet) {
		f.end(0, (*node).stop)
		f.add(0)
		f.keeps("4: a=stopped b=alive c=alive d=alive")
		f.add(3)
		f.awaitMembers()
	})
}

func TestSurplusMemberIsRemovedOnlyOnceTheOthersHaveItsData(t *testing.T) {
	var isSpared atomic.Bool
	canSpare := func(n *node) {
		n.config.CanSpare = func(ctx context.Context) error {
			if isSpared.Load() {
				return nil
			}
			<-ctx.Done()
			return ctx.Err()
		}
	}
	simulateFleet(t, []int{3, 3, 3, 3}, func(t *testing.T, f *fleet) {
		a := f.end(0, (*node).stop)
		f.keeps("4: a=stopped b=alive c=alive d=alive")
		isSpared.Store(true)
		f.awaitMembers()
		if err := f.running[0].Admit(t.Context(), a.hello()); !errors.Is(err, membership.ErrRemoved) {
			t.Errorf("a request of the removed member: got %v, want ErrRemoved", err)
		}
	}, canSpare)
}

func TestUnsyncedLearnerReplacesNoMember(t *testing.T) {
	simulateFleet(t, []int{3, 3, 3}, func(t *testing.T, f *fleet) {
		f.end(0, (*node).stop)
		f.add(3, unsynced())
		f.keeps("3: a=stopped b=alive c=alive d=syncing")
	})
}

func TestMembersKnowThatANewMemberIsSyncedBeforeItIsReady(t *testing.T) {
	simulateFleet(t, []int{3, 3, 3}, func(t *testing.T, f *fleet) {
		d := f.add(3, unsynced())
		await(t, "3: a=alive b=alive c=alive d=syncing", f.running...)
		d.SetSynced(true)
		await(t, "4: a=alive b=alive c=alive d=alive", f.running...)
		go d.SetSynced(true) // as a member
		isReady := func() bool { s := d.Snapshot(); self, _ := s.Member(d.id); return self.Synced && !s.Announcing }
		for !isReady() {
			time.Sleep(10 * time.Microsecond)
		}
		for _, n := range f.running {
			if m, _ := n.Snapshot().Member(d.id); !m.Synced {
				t.Errorf("%s does not know that d is synced", n.config.Name)
			}
		}
	})
}

// Each side of a partition sees the other as down and gets new nodes, as it would from an autoscaler.
// At most one side may replace members, whatever the sizes of the roster and of the sides.
func TestRandomPartitionsWithNewNodesOnBothSidesCauseNoSplitBrain(t *testing.T) {
	for seed := range uint64(3) {
		dice := rand.New(rand.NewPCG(seed, 0))
		sizes := slices.Repeat([]int{3}, 3+int(seed))
		simulateFleet(t, sizes, func(t *testing.T, f *fleet) {
			members := slices.Clone(f.running)
			dice.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
			small := len(members) / 2
			sides := [2][]*node{members[:small:small], members[small:]}
			f.split(sides[0]...)
			for range 2 {
				time.Sleep(time.Duration(dice.IntN(10)) * pace)
				sides[1] = append(sides[1], f.add(3, seedsOf(sides[1]...)))
				f.Split(fmt.Sprintf("127.0.1.%d:9000", f.started+1))
				sides[0] = append(sides[0], f.add(3, seedsOf(sides[0]...)))
			}
			for range 50 {
				time.Sleep(pace)
				if hasQuorum(sides[0]) {
					t.Fatalf("seed %d: the side without a majority has a quorum: %s", seed, sides[0][0].picture())
				}
			}
			if wantQuorum := 2*small < len(members); hasQuorum(sides[1]) != wantQuorum {
				t.Fatalf("seed %d: the other side sees %s, want a quorum: %t", seed, sides[1][0].picture(), wantQuorum)
			}
			f.heal()
			if 2*small < len(members) {
				for _, n := range sides[0][:small] {
					wantFatal(t, n, membership.ErrRemoved)
					f.end(slices.Index(f.running, n), (*node).kill)
				}
			}
			f.awaitMembers()
		})
	}
}

// hasQuorum reports whether side has a majority of all rosters that one of its nodes goes by.
func hasQuorum(side []*node) bool {
	lacksMajority := func(ids []string) bool {
		present := slices.DeleteFunc(slices.Clone(side), func(n *node) bool { return !slices.Contains(ids, n.id) })
		return len(present) <= len(ids)/2
	}
	return slices.ContainsFunc(side, func(n *node) bool {
		s := n.Snapshot()
		return s.Joined() && !slices.ContainsFunc(s.Rosters, lacksMajority)
	})
}
