package membership_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/membership/membertest"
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
