package membership_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/test/support/membertest"
)

// pair returns a cluster of two members.
func pair(t *testing.T, net *network) (a, b *node) {
	t.Helper()
	a = net.start(t, named("a"))
	b = net.start(t, named("b"), seedsOf(a))
	await(t, "2: a=alive b=alive", a, b)
	return a, b
}

// trio returns a cluster of three members.
func trio(t *testing.T, net *network) (a, b, c *node) {
	t.Helper()
	a, b = pair(t, net)
	c = net.start(t, named("c"), seedsOf(b))
	await(t, "3: a=alive b=alive c=alive", a, b, c)
	sameCluster(t, a, b, c)
	return a, b, c
}

// simulateTrio runs a test with a cluster of three members, see membertest.Simulate.
func simulateTrio(t *testing.T, test func(t *testing.T, net *network, a, b, c *node)) {
	t.Helper()
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a, b, c := trio(t, net)
		test(t, net, a, b, c)
	})
}

func TestStoppedOrFailedMemberStaysInTheRoster(t *testing.T) {
	for state, end := range map[string]func(*node){"failed": (*node).kill, "stopped": (*node).stop} {
		simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
			end(b)
			await(t, "3: a=alive b="+state+" c=alive", a, c)
			end(b) // the second call has no effect
			b = net.restart(t, b)
			await(t, "3: a=alive b=alive c=alive", a, b, c)
		})
	}
}

func TestUnresponsiveMemberIsSuspectUntilItResponds(t *testing.T) {
	simulateTrio(t, func(t *testing.T, _ *network, a, b, c *node) {
		before := time.Now()
		time.Sleep(time.Millisecond)
		a.Failed(b.id, time.Now(), errors.New("connection refused"))
		await(t, "3: a=alive b=suspect c=alive", a)
		if m, _ := a.Snapshot().Member(b.id); m.Live {
			t.Errorf("a suspect member is live")
		}
		await(t, "3: a=alive b=alive c=alive", c)
		a.Responded(b.id)
		// When a partition heals, a request from before may fail after the first new one succeeded.
		a.Failed(b.id, before, errors.New("cut off"))
		await(t, "3: a=alive b=alive c=alive", a)
	})
}

func TestSameNodeReturnsOnAnotherPort(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		b.kill()
		b = net.start(t, named("b"), data(b))
		await(t, "3: a=alive b=alive c=alive", a, b, c)
		awaitAddress(t, a, b)
		awaitAddress(t, c, b)
	})
}

// awaitAddress waits until n knows the address of another node.
func awaitAddress(t *testing.T, n, of *node) {
	t.Helper()
	until(t, func() string {
		address, _ := n.Address(of.id)
		return unless(address == of.address && strings.HasSuffix(n.picture(), "b=alive c=alive"),
			"%s reaches %s at %s, want %s; sees %s", n.config.Name, of.config.Name, address, of.address, n.picture())
	})
}

func TestNewNodeReplacesADeadMemberWithItsName(t *testing.T) {
	for what, name := range map[string]func(string) option{"chosen": named, "host name": hostNamed} {
		t.Run(what, func(t *testing.T) {
			simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
				b.kill()
				// Start it immediately, while gossip still considers the old node alive.
				b2 := net.start(t, name("b"), seedsOf(a))
				for _, n := range []*node{a, b2, c} {
					awaitGone(t, n, b)
				}
				await(t, "3: a=alive b=alive c=alive", a, b2, c)
				if m, known := a.Snapshot().Member(b2.id); !known || !m.Counted {
					t.Errorf("the new b does not count: %s", a.picture())
				}
				if err := a.Admit(t.Context(), b.hello()); !errors.Is(err, membership.ErrRemoved) {
					t.Errorf("a request of the old b: got %v, want ErrRemoved", err)
				}
			})
		})
	}
}

// awaitGone waits until n is in a cluster and no longer lists the node gone.
func awaitGone(t *testing.T, n, gone *node) {
	t.Helper()
	until(t, func() string {
		s := n.Snapshot()
		_, known := s.Member(gone.id)
		return unless(s.Joined() && !known, "%s sees %s, with the old %s in it", n.config.Name, n.picture(), gone.config.Name)
	})
}

func TestNewNodeReplacesADeadMemberAtItsAddress(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		b.kill()
		d := net.start(t, named("d"), seedsOf(a), at(b.address))
		await(t, "3: a=alive c=alive d=alive", a, c, d)
	})
}

func TestNewNodeDoesNotReplaceALiveMemberWithItsName(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		d := net.start(t, named("b"), seedsOf(a))
		await(t, "4: a=alive b=alive b=alive c=alive", a, b, c, d)
	})
}

func TestUnreachableSeedIsRetriedIndefinitely(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		address := a.address
		other := net.start(t, named("other")) // takes a port, so that b gets another one than a
		other.kill()
		a.kill()
		b := net.start(t, named("b"), seeds(address), at(other.address))
		await(t, "0: b=joining", b)
		select {
		case err := <-b.Fatal():
			t.Fatal(err)
		case <-time.After(6 * pace): // longer than BootstrapAfter: it must not bootstrap a cluster
		}
		await(t, "0: b=joining", b)
		a = net.start(t, named("a"), at(address))
		await(t, "2: a=alive b=alive", a, b)
	})
}

// The error names each failing address and its cause, so that an operator can spot a typo.
func TestNodeThatCannotJoinExplainsEachSeed(t *testing.T) {
	t.Parallel()
	net := newNetwork()
	other := net.start(t, cluster("another"))
	// The name with two dots fails without a DNS query, which could outlast the tests.
	n := net.start(t, seeds("127.0.0.1:1", "127.0.0.1:2", "nobody..invalid:9000", other.address))
	awaitApart(t, n, "127.0.0.1:1, 127.0.0.1:2: connection refused: nothing is listening there")
	awaitApart(t, n, other.address+": it has a different cluster name")
	awaitApart(t, n, "nobody..invalid:9000: ")
}

func TestNodeThatIsItsOwnSeedBootstrapsACluster(t *testing.T) {
	t.Parallel()
	net := newNetwork()
	a := net.start(t, named("a"))
	address := a.address
	a.kill()
	b := net.start(t, named("b"), at(address), seeds(address, strings.Replace(address, "127.0.0.1", "localhost", 1)))
	await(t, "0: b=joining", b)
	await(t, "1: b=alive", b)
}

func TestNodesWithEachOtherAsSeedsFormOneCluster(t *testing.T) {
	for name, hadClusters := range map[string]bool{"new nodes": false, "clusters of one": true} {
		t.Run(name, func(t *testing.T) {
			membertest.Simulate(t, func(t *testing.T) {
				for range 4 {
					net := newNetwork()
					nodes := []*node{net.start(t, named("a")), net.start(t, named("b")), net.start(t, named("c"))}
					all := seedsOf(nodes...)
					for _, n := range nodes {
						n.kill()
					}
					for i, n := range nodes {
						if hadClusters {
							nodes[i] = net.restart(t, n, all)
						} else {
							nodes[i] = net.start(t, named(n.config.Name), at(n.address), all)
						}
					}
					await(t, "3: a=alive b=alive c=alive", nodes...)
					sameCluster(t, nodes...)
				}
			})
		})
	}
}

// saysNothing accepts streams at an address and closes them, until the port is closed.
func saysNothing(t *testing.T, net *network, address string) (closePort func()) {
	t.Helper()
	port, err := net.Listen(address)
	must(t, err)
	ended := make(chan struct{})
	go func() {
		for {
			select {
			case stream := <-port.StreamCh():
				stream.Close()
			case <-ended:
				return
			}
		}
	}()
	return func() {
		close(ended)
		_ = port.Shutdown() // never fails
	}
}

// A loading member accepts connections and closes them. The new nodes must not bootstrap a second
// cluster meanwhile.
func TestNewNodesWaitForAMemberThatLoadsItsData(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		await(t, "1: a=alive", a)
		a.kill()
		closePort := saysNothing(t, net, a.address)
		b := net.start(t, named("b"), seeds(a.address))
		c := net.start(t, named("c"), seeds(a.address, b.address))
		await(t, "0: b=joining c=joining", b, c)
		time.Sleep(8 * pace) // longer than BootstrapAfter and SettleFor
		await(t, "0: b=joining c=joining", b, c)
		awaitApart(t, b, a.address+": it has a different cluster name, or is still loading its data")
		if why := b.JoinProblem().Error(); strings.Contains(why, "--join") {
			t.Errorf("while a member may be about to start, b says %q, which would make a second cluster", why)
		}
		closePort()
		a = net.restart(t, a)
		await(t, "3: a=alive b=alive c=alive", a, b, c)
		sameCluster(t, a, b, c)
	})
}

func TestNewNodesKeepWaitingForAMemberThatRestartsWhileLoading(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		await(t, "1: a=alive", a)
		a.kill()
		closePort := saysNothing(t, net, a.address)
		b := net.start(t, named("b"), seeds(a.address))
		c := net.start(t, named("c"), seeds(a.address, b.address))
		time.Sleep(8 * pace) // longer than BootstrapAfter and SettleFor
		closePort()
		time.Sleep(16 * pace) // for several rounds of dialing
		a = net.restart(t, a)
		await(t, "3: a=alive b=alive c=alive", a, b, c)
	})
}

func TestLongPartitionHeals(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		net.split(c)
		await(t, "3: a=alive b=alive c=failed", a, b)
		await(t, "3: a=failed b=failed c=alive", c)
		time.Sleep(40 * pace) // by then memberlist has forgotten the dead nodes
		net.heal()
		await(t, "3: a=alive b=alive c=alive", a, b, c)
	})
}

// awaitApart waits until the error from n.JoinProblem contains words.
func awaitApart(t *testing.T, n *node, words string) {
	t.Helper()
	until(t, func() string {
		why := fmt.Sprint(n.JoinProblem())
		return unless(strings.Contains(why, words), "%s says %s, want %q", n.config.Name, why, words)
	})
}

// The only member was lost before its learner was promoted, and its replacement has that learner as
// a seed. Neither node can know that the member will not return, so an operator has to decide. The
// learner keeps its data if it takes the member's place.
func TestJoinWithoutAReachableMemberLogsAdvice(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		b := net.start(t, named("b"), seedsOf(a), unsynced())
		await(t, "1: a=alive b=syncing", a, b)
		a.kill()
		var log lines
		a2 := net.start(t, named("a"), at(a.address), seedsOf(b), func(n *node) {
			n.config.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
		})
		awaitApart(t, a2, b.address+": also not a member")
		advice := "snakes status --server " + b.address
		awaitApart(t, a2, advice)
		until(t, func() string { return unless(log.count(advice) > 0, "the log does not say what to do") })
		if err := b.Forget(t.Context(), a.id, true); !errors.Is(err, membership.ErrLastMember) {
			t.Errorf("forget the last member at a node that is not synced: got %v, want ErrLastMember", err)
		}
		b.SetSynced(true)
		must(t, b.Forget(t.Context(), a.id, true))
		b.SetSynced(true) // as a member
		await(t, "2: a=alive b=alive", a2, b)
	})
}

// The only reachable node has lost its cluster and its data, so the advice is to bootstrap a new
// one.
func TestNodeThatReachesOnlyNodesWithoutAClusterMayBootstrapOne(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		awaitSaved(t, a, "a")
		a.kill()
		a = net.start(t, named("a"), setAside(a), at(a.address)) // it waits for its cluster
		// Give b the highest id, because it would bootstrap automatically if it had the lowest.
		b := net.start(t, named("b"), seedsOf(a), func(n *node) { n.id = strings.Repeat("f", 32) })
		awaitApart(t, b, "start this node once without --join")
	})
}

func TestJoinProblemNamesASecretMismatch(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		open, closed := net.start(t, named("open")), net.start(t, named("closed"), keyed(1))
		await(t, "1: open=alive", open)
		await(t, "1: closed=alive", closed)
		awaitApart(t, net.start(t, named("a"), seedsOf(closed)), "it has a cluster secret, but this node has none")
		awaitApart(t, net.start(t, named("b"), seedsOf(closed), keyed(2)), "it has a different cluster secret")
		awaitApart(t, net.start(t, named("c"), seedsOf(open), keyed(2)), "it has no cluster secret")
		if err := open.JoinProblem(); err != nil {
			t.Errorf("a cluster of one: got %v", err)
		}
	})
}

func TestAnotherClusterAtAReusedAddressIsRejected(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		c.kill() // at the address of a seed, such as b, the new node would be suspended
		x := net.start(t, named("x"), at(c.address))
		awaitApart(t, x, "expects a member at this address")
		y := net.start(t, named("y"), seedsOf(x))
		await(t, "2: x=alive y=alive", x, y)
		await(t, "3: a=alive b=alive c=failed", a, b)
		time.Sleep(8 * pace) // long enough for several attempts, which must all fail
		await(t, "2: x=alive y=alive", x, y)
		await(t, "3: a=alive b=alive c=failed", a, b)
		if err := x.JoinProblem(); err != nil {
			t.Errorf("a cluster of two: got %v", err)
		}
		if err := a.Admit(t.Context(), x.hello()); !errors.Is(err, membership.ErrOtherCluster) {
			t.Errorf("a request from another cluster: got %v, want ErrOtherCluster", err)
		}
	})
}

func TestClustersOfOtherNamesDoNotMix(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		b := net.start(t, named("b"), cluster("other"), seedsOf(a))
		time.Sleep(8 * pace) // long enough for several attempts
		await(t, "1: a=alive", a)
		await(t, "0: b=joining", b)
		b.stop()
		b = net.restart(t, b, seedsOf(a)) // an empty node may correct its cluster name
		await(t, "2: a=alive b=alive", a, b)
		b.stop()
		if _, err := b.reopen("other"); !errors.Is(err, membership.ErrOtherName) {
			t.Errorf("data of another cluster: got %v, want ErrOtherName", err)
		}
	})
}

func TestClusterOfOneWithSeedsJoins(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		d := net.start(t, named("d"))
		await(t, "1: d=alive", d)
		d.stop()
		d = net.restart(t, d, seedsOf(c))
		await(t, "4: a=alive b=alive c=alive d=alive", a, b, c, d)
		sameCluster(t, a, b, c, d)
	})
}

func TestLearnerThatMeetsOnlyAMinorityDoesNotCount(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		net.split(c)
		await(t, "3: a=failed b=failed c=alive", c)
		d := net.start(t, named("d"), seedsOf(c))
		net.split(d)
		await(t, "3: a=failed b=failed c=alive d=syncing", c)
		time.Sleep(8 * pace) // meanwhile there are several attempts
		await(t, "3: a=failed b=failed c=alive d=syncing", c)
		net.heal()
		await(t, "4: a=alive b=alive c=alive d=alive", a, b, c, d)
	})
}

func TestForgetShrinksTheRosterByAMajority(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		for target, want := range map[string]error{"b": membership.ErrMemberAlive, "x": membership.ErrUnknownMember} {
			if err := a.Forget(t.Context(), target, false); !errors.Is(err, want) {
				t.Errorf("forget %s: got %v, want %v", target, err, want)
			}
		}
		b.kill()
		await(t, "3: a=alive b=failed c=alive", a, c)
		must(t, c.Forget(t.Context(), "b", false))
		await(t, "2: a=alive c=alive", a, c)
		c.kill()
		await(t, "2: a=alive c=failed", a)
		if err := a.Forget(t.Context(), c.id, false); !errors.Is(err, membership.ErrNoMajority) || !errors.Is(err, membership.ErrMinority) {
			t.Errorf("forget without a majority: got %v, want ErrNoMajority and ErrMinority", err)
		}
		if err := a.Forget(t.Context(), c.id, true); err != nil {
			t.Errorf("forced: %v", err)
		}
		await(t, "1: a=alive", a)
	})
}

func TestForgetWaitsUntilTheOthersCanSpareAMember(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		behind := errors.New("the others are behind")
		a := net.start(t, named("a"), func(n *node) { n.config.CanSpare = func(context.Context) error { return behind } })
		b, c := net.start(t, named("b"), seedsOf(a)), net.start(t, named("c"), seedsOf(a))
		await(t, "3: a=alive b=alive c=alive", a, b, c)
		d := net.start(t, named("d"), seedsOf(a), unsynced())
		await(t, "3: a=alive b=alive c=alive d=syncing", a, b, c)
		c.stop()
		d.kill()
		await(t, "3: a=alive b=alive c=stopped d=failed", a, b)
		if err := a.Forget(t.Context(), "c", false); !errors.Is(err, membership.ErrNotSpared) || !errors.Is(err, behind) {
			t.Errorf("member: got %v, want ErrNotSpared, and why", err)
		}
		if err := a.Forget(t.Context(), "d", false); err != nil {
			t.Errorf("learner, which is in no quorum: got %v", err)
		}
		if err := a.Forget(t.Context(), "c", true); err != nil {
			t.Errorf("member, forced: got %v", err)
		}
		await(t, "2: a=alive b=alive", a, b)
	})
}

func TestForgetRefusesAnAmbiguousName(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		b1 := net.start(t, named("b"), seedsOf(a))
		b2 := net.start(t, named("b"), seedsOf(a))
		await(t, "3: a=alive b=alive b=alive", a)
		var ambiguous *membership.AmbiguousError
		if err := a.Forget(t.Context(), "b", false); !errors.As(err, &ambiguous) || len(ambiguous.IDs) != 2 {
			t.Errorf("got %v, want both ids %s and %s", err, b1.id, b2.id)
		}
	})
}

func TestDuplicateIDIsRefused(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		for _, asked := range []*node{a, c} { // as any request between nodes does
			must(t, asked.Admit(t.Context(), b.hello()))
		}
		twin := net.start(t, named("b"), copied(b))
		wantFatal(t, twin, membership.ErrDuplicateID)
		twin.stop()
		if err := a.Admit(t.Context(), twin.hello()); !errors.Is(err, membership.ErrDuplicateID) {
			t.Errorf("request of the twin: got %v, want ErrDuplicateID", err)
		}
		if err := a.Admit(t.Context(), b.hello()); err != nil {
			t.Errorf("request of the first: got %v, want it served", err)
		}
		if err := b.Admit(t.Context(), twin.hello()); !errors.Is(err, membership.ErrDuplicateID) {
			t.Errorf("request of the twin to the first: got %v, want ErrDuplicateID", err)
		}
		await(t, "3: a=alive b=alive c=alive", a, b, c)
	})
}

func wantFatal(t *testing.T, n *node, want error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	select {
	case err := <-n.Fatal():
		if !errors.Is(err, want) {
			t.Errorf("fatal: got %v, want %v", err, want)
		}
	case <-ctx.Done():
		t.Errorf("no fatal error, want %v", want)
	}
}

func TestMembersFindEachOtherWithoutTheirSeed(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		for range 3 {
			net := newNetwork()
			a := net.start(t, named("a"))
			b, c := net.start(t, named("b"), seedsOf(a)), net.start(t, named("c"), seedsOf(a))
			await(t, "3: a=alive b=alive c=alive", a, b, c)
			for _, n := range []*node{a, b, c} {
				awaitSaved(t, n, "a", "b", "c")
				n.kill()
			}
			b, c = net.restart(t, b), net.restart(t, c)
			await(t, "3: a=failed b=alive c=alive", b, c)
		}
	})
}

// awaitSaved waits until the node's disk has the addresses of the members with these names.
func awaitSaved(t *testing.T, n *node, names ...string) {
	t.Helper()
	until(t, func() string {
		saved, _ := n.disk.LoadState("members")
		missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
			return strings.Contains(string(saved), fmt.Sprintf(`"n": %q`, name))
		})
		return unless(len(missing) == 0, "%s has not saved %v:\n%s", n.config.Name, missing, saved)
	})
}

func TestNodeWhoseClockWasSetBackIsHeardAgain(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		fast := func(ahead time.Duration) option {
			return func(n *node) { n.config.Now = func() time.Time { return time.Now().Add(ahead) } }
		}
		a := net.start(t, named("a"))
		b := net.start(t, named("b"), seedsOf(a), fast(time.Hour))
		await(t, "2: a=alive b=alive", a, b)
		b.stop()
		await(t, "2: a=alive b=stopped", a)
		b.disk.SaveState("members", []byte("{}")) // it does not even know itself
		b = net.restart(t, b)
		await(t, "2: a=alive b=alive", a, b)
	})
}

func TestFailedDiskOfAMemberDoesNotBlockJoins(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		lowest := slices.MinFunc([]*node{a, b, c}, func(x, y *node) int { return strings.Compare(x.id, y.id) })
		lowest.disk.fail(errors.New("disk is latched"))
		d := net.start(t, named("d"), seedsOf(a, b, c))
		rest := slices.DeleteFunc([]*node{a, b, c, d}, func(n *node) bool { return n == lowest })
		await(t, "4: a=alive b=alive c=alive d=alive", rest...)
	})
}

func TestMemberThatAnotherReachesIsNotRemoved(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		awaitSynced(t, b)
		remove := []byte(fmt.Sprintf(`{"agree":{"from":%s,"base":"x","ballot":{"round":9,"node":%q},"want":{"remove":%q}}}`,
			knowledge(t, a), a.id, c.id))
		if _, err := b.HandleMessage(t.Context(), a.hello(), remove); !errors.Is(err, membership.ErrMemberAlive) {
			t.Errorf("promise to remove a member that is alive here: got %v, want ErrMemberAlive", err)
		}
		two := []byte(`{"ping":true,"news":{}}`)
		if _, err := b.HandleMessage(t.Context(), a.hello(), two); err == nil {
			t.Errorf("a message that asks for two things was answered")
		}
	})
}

// knowledge returns what a node knows about the roster, as JSON.
func knowledge(t *testing.T, n *node) string {
	t.Helper()
	var news struct {
		Knowledge json.RawMessage `json:"knowledge"`
	}
	must(t, json.Unmarshal(n.State(), &news))
	return string(news.Knowledge)
}

func TestMergeAdoptsTheStateOfAnotherNode(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a, b := pair(t, net)
		net.split(b)
		b.kill() // a continues alone, by force
		await(t, "2: a=alive b=failed", a)
		must(t, a.Forget(t.Context(), "b", true))
		c := net.start(t, named("c"), copied(b))
		if c.Stamp() == a.Stamp() {
			t.Fatal("stamps are equal before the merge")
		}
		c.disk.fail(errors.New("no space"))
		if err := c.Merge(a.State()); err == nil {
			t.Errorf("a roster that cannot be saved was merged")
		}
		c.disk.fail(nil)
		must(t, c.Merge(a.State()))
		if got, want := c.Stamp(), a.Stamp(); got != want {
			t.Errorf("stamp after the merge: got %s, want %s", got, want)
		}
		wantFatal(t, c, membership.ErrRemoved)
		if err := c.Merge([]byte("nonsense")); err == nil {
			t.Errorf("nonsense was merged")
		}
	})
}

// awaitState waits until n sees a node in a state, or does not show it if state is "".
func awaitState(t *testing.T, n *node, id string, want membership.State) {
	t.Helper()
	until(t, func() string {
		m, _ := n.Snapshot().Member(id)
		return unless(m.State == want, "%s sees %s as %q, want %q", n.config.Name, id, m.State, want)
	})
}

func TestEnrolledNodesAreRememberedAndRemovedOnesRefused(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		learner, stamp := randomID(), b.Stamp()
		must(t, a.Enroll(learner))
		must(t, b.Merge(a.State()))
		if b.Stamp() == stamp || !strings.Contains(knowledge(t, b), learner) {
			t.Errorf("the learner did not spread: %s", knowledge(t, b))
		}
		if saved, _ := b.disk.LoadState("roster"); !strings.Contains(string(saved), learner) {
			t.Errorf("the learner is not on disk:\n%s", saved)
		}
		stamp = b.Stamp()
		if err := errors.Join(b.Enroll(learner), b.Enroll(a.id)); err != nil || b.Stamp() != stamp {
			t.Errorf("who is known was enrolled again: %v", err)
		}
		if m, known := a.Snapshot().Member(learner); !known || m.State != membership.Syncing || m.Live || m.Counted || !m.Enrolled {
			t.Errorf("a learner that was never heard: got %+v, %v, want syncing, enrolled and not live", m, known)
		}
		c.kill()
		awaitState(t, a, c.id, membership.Failed)
		must(t, a.Forget(t.Context(), c.id, false))
		if err := a.Enroll(c.id); !errors.Is(err, membership.ErrRemoved) {
			t.Errorf("who was forgotten: got %v, want ErrRemoved", err)
		}
	})
}

// A member that runs on an old copy of its data may have forgotten what it agreed to.
func TestUnsyncedMemberDoesNotVoteOnRosterChanges(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		c.kill()
		await(t, "3: a=alive b=alive c=failed", a, b)
		b.kill()
		b = net.restart(t, b, unsynced())
		await(t, "3: a=alive b=alive c=failed", a, b)
		for _, n := range []*node{a, b} {
			if err := n.Forget(t.Context(), "c", false); !errors.Is(err, membership.ErrNoMajority) {
				t.Errorf("forget at %s: got %v, want ErrNoMajority", n.config.Name, err)
			}
		}
		b.SetSynced(true)
		if err := a.Forget(t.Context(), "c", false); err != nil {
			t.Errorf("forget once b is synced: %v", err)
		}
		await(t, "2: a=alive b=alive", a, b)
	})
}

func TestStatsCountChangesOfTheRosterAndGossip(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		before := a.Stats()
		for _, name := range []string{"msg.alive", "udp.sent"} {
			if got := before.Gossip[name]; got.Count == 0 || got.Sum <= 0 {
				t.Errorf("%s: got %+v, want something", name, got)
			}
		}
		b.kill()
		await(t, "3: a=alive b=failed c=alive", a, c)
		if got := a.Stats(); got.RosterChanges != before.RosterChanges {
			t.Errorf("after a failure: got %d changes of the roster, want %d", got.RosterChanges, before.RosterChanges)
		}
		must(t, c.Forget(t.Context(), "b", false))
		await(t, "2: a=alive c=alive", a, c)
		if got := a.Stats(); got.RosterChanges != before.RosterChanges+1 {
			t.Errorf("after one is forgotten: got %d changes of the roster, want %d", got.RosterChanges, before.RosterChanges+1)
		}
		if dead := a.Stats().Gossip["msg.dead"].Sum + a.Stats().Gossip["msg.suspect"].Sum; dead == 0 {
			t.Error("got no message of gossip about a member that failed")
		}
	})
}

// This test uses real time, because a round of gossip takes no time on a fake clock.
func TestStatsAreInSeconds(t *testing.T) {
	t.Parallel()
	net := newNetwork()
	a := net.start(t, named("a"))
	await(t, "2: a=alive b=alive", a, net.start(t, named("b"), seedsOf(a)))
	for began := time.Now(); a.Stats().Gossip["gossip"].Count == 0 && time.Since(began) < time.Minute; {
		time.Sleep(10 * time.Millisecond) // a cluster can form before its first round of gossip
	}
	if got := a.Stats().Gossip["gossip"]; got.Sum <= 0 || got.Sum/float64(got.Count) > 1 {
		t.Errorf("rounds of gossip: got %+v, want far less than a second on average", got)
	}
}

// memberlist has one sink for the whole process.
func TestMetricsOfMemberlistAreDividedByNode(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		a := newNetwork().start(t, named("a"))
		b, c, d := trio(t, newNetwork())
		time.Sleep(2 * time.Second) // on the fake clock; a cluster can form before its first round of gossip
		for _, n := range []*node{b, c, d} {
			if n.Stats().Gossip["udp.sent"].Sum == 0 {
				t.Errorf("%s: got no packets, want some", n.config.Name)
			}
		}
		if got := a.Stats().Gossip["udp.sent"].Sum; got != 0 {
			t.Errorf("a node alone: got %v bytes of packets, want none", got)
		}
		b.stop()
		before := b.Stats().Gossip["udp.sent"].Sum
		await(t, "3: a=stopped b=alive c=alive", c, d)
		if got := b.Stats().Gossip["udp.sent"].Sum; got != before {
			t.Errorf("of a node that stopped: got %v bytes, want %v as before", got, before)
		}
	})
}

func TestMembersKnowWhyADiskRefusesWrites(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t)
		b := net.start(t, seedsOf(a))
		for _, word := range []string{"full", "failed", ""} {
			a.SetDisk(word)
			until(t, func() string {
				heard, _ := b.Snapshot().Member(a.id)
				return unless(heard.Disk == word, "got %q, want %q", heard.Disk, word)
			})
		}
	})
}
