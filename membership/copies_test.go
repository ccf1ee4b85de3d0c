package membership_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/test/support/membertest"
	"github.com/protocol7/snakes/test/support/seed"
)

// Machines cloned from one image start in random order within a few seconds. Each but the first has
// one of the others as its seed.
func TestClonesFormOneClusterInAnyOrder(t *testing.T) {
	for seed := range seed.Series(25) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			membertest.Simulate(t, func(t *testing.T) { startCopies(t, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

// makeImage returns a killed node that has saved a cluster of one, as on a machine image.
func (n *network) makeImage(t *testing.T, name string) *node {
	t.Helper()
	image := n.start(t, named(name))
	awaitSaved(t, image, name)
	image.kill()
	return image
}

// startCopies starts up to five copies and waits until each sees all of them in one cluster.
func startCopies(t *testing.T, random *rand.Rand) {
	net := newNetwork()
	image := net.makeImage(t, "image")

	var mu sync.Mutex // guards machines
	machines := make([]*node, 2+random.IntN(4))
	ended := make(chan struct{})
	var running sync.WaitGroup
	defer running.Wait()
	defer close(ended)
	address := func(i int) string { return fmt.Sprintf("10.9.0.%d:9000", i) }
	want := fmt.Sprintf("%d:", len(machines))
	for i := range machines {
		var writes, calls atomic.Uint64 // clients write all the time
		pattern := random.Uint64()
		options := []option{named(fmt.Sprint("m", i)), at(address(i)), func(n *node) {
			n.config.Writes = func() uint64 { return writes.Add(rand.New(rand.NewPCG(pattern, calls.Add(1))).Uint64N(3)) }
		}}
		if i > 0 {
			options = append(options, seeds(address(random.IntN(i))))
		}
		delay := time.Duration(random.Int64N(int64(20 * pace)))
		want += fmt.Sprintf(" m%d=alive", i)
		running.Go(func() {
			time.Sleep(delay)
			for data := copied(image); data != nil; {
				m := net.start(t, append(options, data)...)
				mu.Lock()
				machines[i] = m
				mu.Unlock()
				data = awaitNewID(t, m, ended)
			}
		})
	}
	until(t, func() string {
		mu.Lock()
		defer mu.Unlock()
		var wrong []string
		for i, m := range machines {
			if m == nil {
				wrong = append(wrong, fmt.Sprintf("m%d has not started", i))
			} else if got := m.picture(); got != want {
				wrong = append(wrong, fmt.Sprintf("m%d sees %s", i, got))
			}
		}
		return strings.Join(wrong, "\n")
	})
}

// awaitNewID waits until a clone has to yield its id, and returns the data with which package node
// would restart it. It returns nil when the test is over. Meanwhile it sends requests to all other
// nodes.
func awaitNewID(t *testing.T, n *node, ended chan struct{}) option {
	for {
		select {
		case err := <-n.Fatal():
			if !errors.Is(err, membership.ErrCopy) && !errors.Is(err, membership.ErrRemoved) {
				t.Errorf("%s ends: %v", n.config.Name, err)
				return nil
			}
			n.kill()
			return setAside(n)
		case <-ended:
			return nil
		case <-time.After(pace):
			for _, other := range n.Neighbours() {
				_ = n.Check(t.Context(), other.ID, other.Address) // it refuses copies
			}
		}
	}
}

// The last clone has no seeds, but is the seed of another clone. After yielding its id, it must
// find the cluster as a new node without seeds.
func TestCloneJoinsTheClusterThatListsItAsASeed(t *testing.T) {
	for name, hasID := range map[string]bool{"the node with the id was told": true, "another node was told": false} {
		t.Run(name, func(t *testing.T) {
			membertest.Simulate(t, func(t *testing.T) {
				net := newNetwork()
				image := net.makeImage(t, "a")
				ofA, ofB, late := []string(nil), []string{image.address}, "10.9.0.1:9000"
				if hasID {
					ofA = append(ofA, late)
				} else {
					ofB = append(ofB, late)
				}
				a := net.start(t, named("a"), copied(image), at(image.address))
				b := net.start(t, named("b"), seeds(ofB...))
				await(t, "2: a=alive b=alive", a, b)
				a.stop() // with a silent seed, it would not have bootstrapped the cluster
				a = net.restart(t, a, seeds(ofA...))
				await(t, "2: a=alive b=alive", a, b)
				trial := net.start(t, named("trial"), copied(image))
				c := net.start(t, named("c"), copied(image), at(late))
				wantFatal(t, c, membership.ErrCopy)
				c.kill()

				net.split(a, b)
				c = net.start(t, named("c"), setAside(c), at(late))
				holds(t, "it looks for the cluster", func() bool { return c.picture() == "0: c=joining" })
				c.kill()
				c = net.start(t, named("c"), data(c), at(late))
				net.heal()
				await(t, "3: a=alive b=alive c=alive", a, b, c)
				sameCluster(t, a, b, c)
				await(t, "1: trial=alive", trial)
			})
		})
	}
}

// Each clone is the only member of a cluster that has a learner. If both yielded, only learners
// would remain, and they can neither promote a member nor bootstrap a cluster.
func TestOneOfTwoConcurrentlyRejectedClonesStays(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		image := net.makeImage(t, "image")
		const nobody = "10.9.9.9:9000"
		written := func(n *node) { n.config.Writes = func() uint64 { return 1 } } // an unused clone discards its cluster
		a, b := net.start(t, named("a"), copied(image), seeds(nobody), written), net.start(t, named("b"), copied(image), seeds(nobody), written)
		ofA, ofB := net.start(t, named("c"), seedsOf(a), unsynced()), net.start(t, named("d"), seedsOf(b), unsynced())
		await(t, "1: a=alive c=syncing", a, ofA)
		await(t, "1: b=alive d=syncing", b, ofB)
		var requests sync.WaitGroup
		requests.Go(func() { _ = a.Check(t.Context(), ofB.id, ofB.address) })
		requests.Go(func() { _ = b.Check(t.Context(), ofA.id, ofA.address) })
		requests.Wait()
		if len(a.Fatal())+len(b.Fatal()) != 1 {
			t.Errorf("%d and %d of them end, want one in all", len(a.Fatal()), len(b.Fatal()))
		}
	})
}

// A third node meets a clone without a cluster first, and then one with a cluster. If the latter
// yielded, its learners would wait for a member forever.
func TestCloneWithAClusterIsNotRejectedForOneWithout(t *testing.T) {
	for name, losesClaims := range map[string]bool{"claims arrive": false, "claims are lost": true} {
		t.Run(name, func(t *testing.T) {
			membertest.Simulate(t, func(t *testing.T) {
				net := newNetwork()
				image := net.makeImage(t, "image")
				net.lose(func(message string) bool { return losesClaims && strings.Contains(message, `"claim"`) })
				const nobody = "10.9.9.9:9000"
				waits := func(n *node) { n.config.JoinOnly = true }
				written := func(n *node) { n.config.Writes = func() uint64 { return 1 } }
				unused := net.start(t, named("unused"), copied(image), seeds(nobody), waits)
				third := net.start(t, named("third"), seedsOf(unused), waits)
				await(t, "0: third=joining unused=joining", third)
				member := net.start(t, named("member"), copied(image), seeds(nobody), written)

				must(t, member.Check(t.Context(), third.id, third.address))
				if len(member.Fatal()) > 0 {
					t.Errorf("the clone with a cluster ends: %v", <-member.Fatal())
				}
				if !losesClaims {
					wantFatal(t, unused, membership.ErrCopy)
				}
			})
		})
	}
}

// The clone wins the election. Nodes that joined its cluster would lose their only member.
func TestCloneThatHasYieldedBootstrapsNoCluster(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		image := net.makeImage(t, "image")
		const address = "10.9.0.1:9000"
		clone := net.start(t, named("clone"), copied(image), at(address), seeds("10.9.9.9:9000"))
		last := func(n *node) { n.id = strings.Repeat("f", len(image.id)) } // the clone is elected
		other := net.start(t, named("other"), seeds(address), last)
		await(t, "0: clone=joining other=joining", clone, other)
		clone.Rejected(membership.ErrDuplicateID)
		time.Sleep(longWait) // in simulated time, and beyond every timeout that leads to a bootstrap
		if cluster := clone.Snapshot().ClusterID; cluster != "" {
			t.Errorf("it has bootstrapped the cluster %s", cluster)
		}
	})
}

// The members dial a dead member's address, at which someone now experiments with a copy of the
// data. That address is not a seed, so the copy stays separate.
func TestCloneAtTheAddressOfADeadMemberStaysSeparate(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		image := net.makeImage(t, "a")
		a := net.start(t, named("a"), copied(image), at(image.address))
		b, c := net.start(t, named("b"), seedsOf(a)), net.start(t, named("c"), seedsOf(a))
		await(t, "3: a=alive b=alive c=alive", a, b, c)
		c.kill()
		await(t, "3: a=alive b=alive c=failed", a, b)
		time.Sleep(40 * pace) // by then memberlist sends the dead node no more packets
		trial := net.start(t, named("trial"), copied(image), at(c.address))
		select {
		case err := <-trial.Fatal():
			t.Errorf("it ends: %v", err)
		case <-time.After(12 * pace): // long enough for several attempts
		}
		await(t, "1: trial=alive", trial)
	})
}

func TestUnusedCloneContinuesTheClusterOfItsImageOnlyTogetherWithAnother(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		image := net.makeImage(t, "image")
		all := newAddresses(2)
		a := net.start(t, named("a"), copied(image), at(all[0]), seeds(all...))
		time.Sleep(longWait)
		await(t, "0: a=joining", a)
		b := net.start(t, named("b"), copied(image), at(all[1]), seeds(all...))
		wantFatal(t, b, membership.ErrCopy)
		b.kill()
		b = net.start(t, named("b"), at(all[1]), seeds(all...))
		await(t, "2: a=alive b=alive", a, b)
		if got, want := b.Snapshot().ClusterID, image.Snapshot().ClusterID; got != want {
			t.Errorf("got the cluster %s, want that of the image, %s", got, want)
		}
	})
}

// The info of a clone can arrive through other nodes before its first request.
func TestCloneIsRejectedAfterItsAddressWasRelayed(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		a, b := pair(t, newNetwork())
		must(t, a.Admit(t.Context(), b.hello()))
		clone := b.hello()
		clone.Origin++
		clone.Address = "10.9.9.9:9000"
		relayed := strings.ReplaceAll(string(b.State()), b.address, clone.Address)
		later := fmt.Sprintf(`"t":%d`, time.Now().Add(time.Second).UnixNano())
		must(t, a.Merge([]byte(regexp.MustCompile(`"t":\d+`).ReplaceAllString(relayed, later))))
		if address, _ := a.Address(b.id); address != clone.Address {
			t.Fatalf("got the address %s, want that of the clone", address)
		}
		if err := a.Admit(t.Context(), clone); !errors.Is(err, membership.ErrDuplicateID) {
			t.Errorf("got %v, want ErrDuplicateID", err)
		}
	})
}
