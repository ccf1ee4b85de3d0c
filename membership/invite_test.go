package membership_test

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/test/support/membertest"
)

// defaultTiming gives a node the intervals of production, whose ratios decide the race for an empty seed.
func defaultTiming() option {
	return func(n *node) {
		n.config.ProbeInterval, n.config.RejoinEvery, n.config.BootstrapAfter, n.config.SettleFor = 0, 0, 0, 0
	}
}

// simulateOneSeed runs a test with a cluster in which the first node is the only seed of all nodes.
func simulateOneSeed(t *testing.T, size int, test func(t *testing.T, net *network, nodes []*node)) {
	t.Helper()
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		all := newAddresses(size)
		nodes := net.startEach(t, all, seeds(all[0]), defaultTiming())
		awaitOneCluster(t, nodes...)
		test(t, net, nodes)
	})
}

// crash kills a node, and reports the failed requests that package replication would.
func crash(lost *node, others []*node) {
	lost.kill()
	for _, n := range others {
		n.Failed(lost.id, time.Now(), errors.New("no response"))
	}
}

func TestWipedSeedJoinsItsCluster(t *testing.T) {
	for _, downtime := range []time.Duration{0, 1300 * time.Millisecond, 7 * time.Second, time.Minute} {
		for _, wiped := range []int{1, 2} {
			for _, seedID := range []int{0, 9} { // whether the seed or the other node would bootstrap
				t.Run(fmt.Sprintf("%d wiped for %v, id %d", wiped, downtime, seedID), func(t *testing.T) {
					simulateOneSeed(t, 5, func(t *testing.T, net *network, nodes []*node) {
						survivors := nodes[wiped:]
						for _, n := range nodes[:wiped] {
							crash(n, survivors)
						}
						time.Sleep(downtime)
						seed := nodes[0].address
						fresh := []*node{net.start(t, at(seed), withID(seedID), named("new"), seeds(seed), defaultTiming())}
						if wiped == 2 {
							fresh = append(fresh, net.start(t, at(nodes[1].address), withID(8), seeds(seed), defaultTiming()))
						}
						watchClusters(t, 15*time.Second, survivors[0].Snapshot().ClusterID, fresh...)
						awaitOneCluster(t, slices.Concat(fresh, survivors)...)
					})
				})
			}
		}
	}
}

func TestSeedThatWasForgottenIsInvited(t *testing.T) {
	simulateOneSeed(t, 3, func(t *testing.T, net *network, nodes []*node) {
		nodes[0].kill()
		time.Sleep(time.Minute)
		must(t, nodes[1].Forget(t.Context(), nodes[0].id, false))
		seed := net.start(t, at(nodes[0].address), seedsOf(nodes[0]), defaultTiming())
		watchClusters(t, 10*time.Second, nodes[1].Snapshot().ClusterID, seed)
		awaitOneCluster(t, seed, nodes[1], nodes[2])
	})
}

func TestInvitedSeedThatFailsTheJoinCheckPreventsBootstrap(t *testing.T) {
	simulateOneSeed(t, 3, func(t *testing.T, net *network, nodes []*node) {
		crash(nodes[0], nodes[1:])
		rejected := func(n *node) {
			n.config.CheckJoin = func(membership.JoinSurvey) error { return errors.New("other tokens") }
		}
		seed := net.start(t, at(nodes[0].address), withID(9), seedsOf(nodes[0]), defaultTiming(), rejected)
		other := net.start(t, withID(0), seedsOf(seed), defaultTiming())
		watchClusters(t, time.Minute, nodes[1].Snapshot().ClusterID, seed, other)
	})
}

func TestSeedThatHasBootstrappedJoinsOnlyIfUnused(t *testing.T) {
	for _, use := range []string{"unused", "written", "joined"} {
		t.Run(use, func(t *testing.T) {
			simulateOneSeed(t, 3, func(t *testing.T, net *network, nodes []*node) {
				crash(nodes[0], nodes[1:])
				net.split(nodes[1:]...)
				fresh := []*node{net.start(t, at(nodes[0].address), seedsOf(nodes[0]), defaultTiming(), func(n *node) {
					n.config.Writes = func() uint64 { return map[string]uint64{"written": 1}[use] }
				})}
				if use == "joined" {
					fresh = append(fresh, net.start(t, seedsOf(nodes[0]), defaultTiming(), unsynced()))
				}
				time.Sleep(10 * time.Second)
				own := fresh[0].Snapshot().ClusterID
				if own == "" {
					t.Fatal("the seed has not bootstrapped a cluster")
				}
				net.heal()
				if use == "unused" {
					awaitOneCluster(t, fresh[0], nodes[1], nodes[2])
					return
				}
				watchClusters(t, time.Minute, own, fresh...)
				select {
				case err := <-fresh[0].Fatal():
					t.Errorf("the seed has abandoned its cluster: %v", err)
				default:
				}
			})
		})
	}
}

func TestSeedsThatAreWipedTogetherJoinTheirCluster(t *testing.T) {
	for name, list := range map[string]func(all []string) []string{
		"addresses":            func(all []string) []string { return all[:2] },
		"an unresolvable name": func(all []string) []string { return []string{all[0], all[1], "gone.test:9000"} },
	} {
		t.Run(name, func(t *testing.T) {
			membertest.Simulate(t, func(t *testing.T) {
				net := newNetwork()
				all := newAddresses(5)
				net.Point("gone.test:9000", all[0])
				nodes := net.startEach(t, all, seeds(list(all)...), defaultTiming())
				awaitOneCluster(t, nodes...)
				net.Point("gone.test:9000")
				crash(nodes[0], nodes[2:])
				crash(nodes[1], nodes[2:])
				var fresh []*node
				for _, address := range all[:2] {
					fresh = append(fresh, net.start(t, at(address), seeds(list(all)...), defaultTiming()))
				}
				watchClusters(t, 15*time.Second, nodes[2].Snapshot().ClusterID, fresh...)
				awaitOneCluster(t, slices.Concat(fresh, nodes[2:])...)
			})
		})
	}
}

func TestMovedSeedWaitsUntilAnOperatorDecides(t *testing.T) {
	for _, way := range []string{"takes the old name", "joins a member", "other cluster name"} {
		t.Run(way, func(t *testing.T) {
			membertest.Simulate(t, func(t *testing.T) {
				const name = "seed.test:9000"
				net := newNetwork()
				all := newAddresses(4)
				net.Point(name, all[0])
				old := net.startEach(t, all[:3], seeds(name), defaultTiming())
				awaitOneCluster(t, old...)
				net.Point(name, all[3])
				time.Sleep(10 * time.Second)
				n := net.start(t, at(all[3]), seeds(name), defaultTiming())
				time.Sleep(time.Minute)
				old[2].stop()
				old[2] = net.restart(t, old[2], seeds(name), defaultTiming())
				other := net.start(t, seeds(name), defaultTiming())
				time.Sleep(10 * time.Second)
				net.Point(name) // one lookup of each node fails
				time.Sleep(2 * time.Second)
				net.Point(name, all[3])
				watchClusters(t, time.Minute, "", n, other)
				other.stop()
				awaitApart(t, n, "the --name of a member that is down")
				switch way {
				case "takes the old name":
					old[0].stop()
					watchClusters(t, time.Minute, "", n)
					n.stop()
					n = net.restart(t, n, seeds(name), named(old[0].config.Name), defaultTiming())
					awaitOneCluster(t, n, old[1], old[2])
				case "joins a member":
					n.stop()
					awaitOneCluster(t, append(old, net.restart(t, n, seeds(name, all[1]), defaultTiming()))...)
				case "other cluster name":
					n.stop()
					awaitOneCluster(t, net.restart(t, n, seeds(name), cluster("green"), defaultTiming()))
				}
			})
		})
	}
}

func TestSeedNameThatMovesInStepsCausesNoInvitation(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		const name = "seeds.test:9000"
		net := newNetwork()
		all := newAddresses(5)
		net.Point(name, all[:3]...)
		old := net.startEach(t, all[:3], seeds(name), defaultTiming())
		awaitOneCluster(t, old...)
		for _, addresses := range [][]string{all[2:4], all[3:]} {
			net.Point(name, addresses...)
			time.Sleep(10 * time.Second)
		}
		crash(old[2], old[:2])
		a := net.start(t, at(all[3]), seeds(name), defaultTiming())
		watchClusters(t, time.Minute, "", a, net.start(t, at(all[4]), seeds(name), defaultTiming()))
	})
}

func TestClusterOfOneDoesNotFollowItsSeedName(t *testing.T) {
	for _, event := range []string{"none", "restart", "other seed", "name grows"} {
		t.Run(event, func(t *testing.T) {
			membertest.Simulate(t, func(t *testing.T) {
				const name = "seed.test:9000"
				net := newNetwork()
				all := newAddresses(2)
				var writes atomic.Uint64
				counted := func(n *node) { n.config.Writes = writes.Load }
				net.Point(name, all[0])
				blue := net.start(t, at(all[0]), seeds(name), counted, defaultTiming())
				time.Sleep(20 * time.Second)
				writes.Store(1)
				net.Point(name, all[1])
				switch event {
				case "restart":
					blue.stop()
					blue = net.restart(t, blue, seeds(name), counted, defaultTiming())
				case "other seed":
					blue.stop()
					blue = net.restart(t, blue, seeds(all[1]), counted, defaultTiming())
				case "name grows":
					net.Point(name, all...)
				}
				time.Sleep(10 * time.Second)
				green := net.start(t, at(all[1]), seeds(name), defaultTiming())
				if event == "other seed" || event == "name grows" {
					awaitOneCluster(t, blue, green)
					return
				}
				watchClusters(t, time.Minute, "", green)
				awaitApart(t, green, "--join "+blue.address)
				must(t, blue.JoinProblem())
			})
		})
	}
}

func TestEstablishedSeedIsNotSuspended(t *testing.T) {
	simulateOneSeed(t, 3, func(t *testing.T, net *network, nodes []*node) {
		crash(nodes[0], nodes[1:])
		net.split(nodes[1:]...)
		var writes atomic.Uint64
		counted := func(n *node) { n.config.Writes = writes.Load }
		n := net.start(t, at(nodes[0].address), seedsOf(nodes[0]), defaultTiming(), counted)
		time.Sleep(2 * time.Minute)
		writes.Store(1) // nothing announces this in gossip
		net.heal()
		wantSuspended(t, n, 5*time.Second, false)
	})
}

func TestInviterIsReportedUntilThePromotion(t *testing.T) {
	simulateOneSeed(t, 3, func(t *testing.T, net *network, nodes []*node) {
		crash(nodes[0], nodes[2:])
		crash(nodes[1], nodes[2:])
		seed := net.start(t, at(nodes[0].address), seedsOf(nodes[0]), defaultTiming())
		time.Sleep(time.Minute) // until gossip has declared the second node dead, so that it notices its return
		seed.stop()
		seed = net.restart(t, seed, seedsOf(nodes[0]), defaultTiming())
		if got := seed.Snapshot().Inviter; got != nodes[2].address {
			t.Errorf("after a restart: got the inviter %q, want %s", got, nodes[2].address)
		}
		awaitOneCluster(t, seed, nodes[2], net.restart(t, nodes[1], defaultTiming()))
		time.Sleep(time.Second)
		if _, err := seed.disk.LoadState("inviter"); err == nil || seed.Snapshot().Inviter != "" {
			t.Error("the member still has an inviter")
		}
	})
}

func TestUnrelatedNodeAtAReusedAddressIsNotPulledIn(t *testing.T) {
	all := newAddresses(4)
	for name, row := range map[string]struct {
		lost    int
		options []option
	}{
		"the address is only a member's": {1, []option{seeds(all[1])}},
		"other seeds":                    {0, []option{seeds(all[0], all[3])}},
		"no seeds":                       {0, nil},
		"other cluster name":             {0, []option{seeds(all[0]), cluster("other")}},
	} {
		t.Run(name, func(t *testing.T) {
			simulateOneSeed(t, 3, func(t *testing.T, net *network, nodes []*node) {
				crash(nodes[row.lost], nodes[2:])
				stranger := net.start(t, append(row.options, at(all[row.lost]), defaultTiming())...)
				time.Sleep(time.Minute)
				if s := stranger.Snapshot(); len(s.Members) != 1 || s.ClusterID == nodes[2].Snapshot().ClusterID {
					t.Errorf("the node was pulled in: %s", stranger.picture())
				}
			})
		})
	}
}

func TestNewClusterWithOneSeedStartsPromptly(t *testing.T) {
	for size, limit := range map[int]time.Duration{1: 7 * time.Second, 3: 4200 * time.Millisecond} {
		membertest.Simulate(t, func(t *testing.T) {
			all := newAddresses(size)
			nodes := newNetwork().startEach(t, all, seeds(all[0]), defaultTiming())
			time.Sleep(limit)
			if !nodes[0].Snapshot().Joined() {
				t.Errorf("%d nodes have no cluster after %v of simulated time", size, limit)
			}
		})
	}
}

// simulateWipedFirstNode runs a test after the first of three nodes, which has no seeds, was killed.
func simulateWipedFirstNode(t *testing.T, test func(t *testing.T, net *network, lost *node, members []*node)) {
	t.Helper()
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"), defaultTiming())
		b := net.start(t, named("b"), seedsOf(a), defaultTiming())
		c := net.start(t, named("c"), seedsOf(b), defaultTiming())
		awaitOneCluster(t, a, b, c)
		crash(a, []*node{b, c})
		test(t, net, a, []*node{b, c})
	})
}

func wantSuspended(t *testing.T, n *node, after time.Duration, want bool) {
	t.Helper()
	time.Sleep(after)
	if got := n.Snapshot().Suspension; (got != nil) != want {
		t.Fatalf("after %v: got the suspension %v, want one: %t", after, got, want)
	}
}

func TestMistakenBootstrapIsSuspendedUntilResolved(t *testing.T) {
	for _, way := range []string{"members stop", "member is forgotten", "node joins"} {
		t.Run(way, func(t *testing.T) {
			simulateWipedFirstNode(t, func(t *testing.T, net *network, lost *node, members []*node) {
				n := net.start(t, named("a"), at(lost.address), defaultTiming())
				wantSuspended(t, n, 3*time.Second, true)
				members[0].stop() // the other member does not have the address as a seed
				wantSuspended(t, n, 2*time.Minute, true)
				switch way {
				case "members stop":
					members[1].stop()
				case "member is forgotten":
					members[0] = net.restart(t, members[0], seedsOf(lost), defaultTiming())
					time.Sleep(10 * time.Second)
					must(t, members[1].Forget(t.Context(), lost.id, false))
				case "node joins":
					net.start(t, seedsOf(n), defaultTiming(), unsynced())
					wantSuspended(t, n, time.Second, false)
				}
				wantSuspended(t, n, 30*time.Second, false)
				if way == "members stop" {
					net.restart(t, members[1], defaultTiming())
					wantSuspended(t, n, 20*time.Second, false)
				}
			})
		})
	}
}

func mayBeExpected(n *node) { n.config.MayBeExpected = true }

func TestExpectedNodeIsSuspendedWhenItStarts(t *testing.T) {
	simulateWipedFirstNode(t, func(t *testing.T, net *network, lost *node, members []*node) {
		n := net.start(t, named("a"), at(lost.address), mayBeExpected, defaultTiming())
		wantSuspended(t, n, 0, true)
		watchClusters(t, time.Minute, n.Snapshot().ClusterID, n)
	})
}

func TestOnlyAnEmptyNodeWithoutSeedsListens(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		began := time.Now()
		n := net.start(t, mayBeExpected, defaultTiming())
		if took := time.Since(began); took != 2500*time.Millisecond || !n.Snapshot().Joined() {
			t.Errorf("got %s after %v of simulated time, want a cluster after 2.5 s", n.picture(), took)
		}
		wantSuspended(t, n, 0, false)
		n.stop()
		began = time.Now()
		n = net.restart(t, n, mayBeExpected, defaultTiming())
		net.start(t, seedsOf(n), mayBeExpected, defaultTiming())
		if took := time.Since(began); took >= time.Second {
			t.Errorf("a member and a node with seeds have waited for %v of simulated time", took)
		}
	})
}

func TestSuspensionSurvivesARestart(t *testing.T) {
	simulateWipedFirstNode(t, func(t *testing.T, net *network, lost *node, members []*node) {
		n := net.start(t, named("a"), at(lost.address), defaultTiming())
		wantSuspended(t, n, 3*time.Second, true)
		n.kill()
		time.Sleep(2 * time.Minute)
		n = net.restart(t, n, defaultTiming())
		wantSuspended(t, n, 0, true)
		wantSuspended(t, n, 2*time.Minute, true)

		net.split(members...)
		n.kill()
		time.Sleep(time.Minute)
		n = net.restart(t, n, defaultTiming())
		wantSuspended(t, n, 24*time.Second, true)
		wantSuspended(t, n, 2*time.Second, false)
		n.kill()
		net.heal()
		wantSuspended(t, net.restart(t, n, defaultTiming()), 5*time.Second, false)
	})
}

func TestReplicasOfASuspendedNodeAreSuspended(t *testing.T) {
	simulateWipedFirstNode(t, func(t *testing.T, net *network, lost *node, members []*node) {
		isReplica := func(n *node) { n.config.Replica = true }
		net.split(members...)
		n := net.start(t, named("a"), at(lost.address), defaultTiming())
		early := net.start(t, named("r"), seedsOf(n), isReplica, defaultTiming())
		await(t, "1: a=alive r=alive", n, early)
		net.heal()
		wantSuspended(t, n, 3*time.Second, true)
		if err := n.Admit(t.Context(), early.hello()); !errors.Is(err, membership.ErrSuspended) {
			t.Errorf("a request of the replica: got %v, want ErrSuspended", err)
		}
		late := net.start(t, seedsOf(n), isReplica, defaultTiming())
		wantSuspended(t, early, 5*time.Second, true)
		awaitApart(t, late, "snakes status --server "+n.address)
		net.split(members...)
		wantSuspended(t, early, 30*time.Second, false)
		if !late.Snapshot().Joined() {
			t.Errorf("the second replica has not joined: %v", late.JoinProblem())
		}
	})
}

func TestStrayMemberSuspendsNoOtherCluster(t *testing.T) {
	t.Run("same name", func(t *testing.T) { testStrayMember(t, "a") })
	t.Run("new name", func(t *testing.T) { testStrayMember(t, "x") })
}

func testStrayMember(t *testing.T, name string) {
	for _, kind := range []string{"other address", "other cluster name", "had writes", "restarted", "older"} {
		t.Run(kind, func(t *testing.T) {
			simulateWipedFirstNode(t, func(t *testing.T, net *network, lost *node, members []*node) {
				net.split(members...)
				options := []option{named(name), at(lost.address), defaultTiming()}
				switch kind {
				case "other address":
					options = append(options, at(newAddresses(1)[0]))
				case "other cluster name":
					options = append(options, cluster("other"))
				case "had writes":
					options = append(options, func(n *node) { n.config.Writes = func() uint64 { return 1 } })
				}
				n := net.start(t, options...)
				switch kind {
				case "other address":
					members[0].stop()
					net.restart(t, members[0], seedsOf(n), defaultTiming())
				case "restarted":
					n.stop()
					n = net.restart(t, n, defaultTiming())
				case "older":
					time.Sleep(time.Minute)
				}
				net.heal()
				wantSuspended(t, n, 20*time.Second, false)
			})
		})
	}
}

func TestStrayReplicaSuspendsNoCluster(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"), defaultTiming())
		replica := net.start(t, named("r"), defaultTiming(), seedsOf(a), func(n *node) { n.config.Replica = true })
		await(t, "1: a=alive r=alive", a, replica)
		crash(a, []*node{replica})
		wantSuspended(t, net.start(t, named("a"), at(a.address), defaultTiming()), 3*time.Second, false)
	})
}
