package membership_test

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/test/support/membertest"
)

// awaitSynced waits until the nodes are synced members. Until then they reject roster changes.
func awaitSynced(t *testing.T, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		until(t, func() string {
			self, _ := n.Snapshot().Member(n.id)
			return unless(self.Synced, "%s is not synced", n.config.Name)
		})
	}
}

// leavesUnheard returns two members. Both have accepted the removal of the first, but its announcements of that
// decision are dropped.
func leavesUnheard(t *testing.T, net *network, d time.Duration) (a, b *node) {
	t.Helper()
	a, b = pair(t, net)
	awaitSynced(t, a, b)
	net.lose(func(message string) bool { // the second must not complete the change itself either
		return strings.Contains(message, `"stamp":`) || strings.Contains(message, `"node":"`+b.id)
	})
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	if err := a.Leave(ctx); !errors.Is(err, membership.ErrNoMajority) {
		t.Fatalf("nobody hears it: got %v, want ErrNoMajority", err)
	}
	return a, b
}

func TestMemberThatLeavesLowersN(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		awaitSynced(t, a, b, c)
		must(t, c.Leave(t.Context()))
		if !slices.ContainsFunc([]*node{a, b}, func(n *node) bool { return len(n.Snapshot().Rosters[0]) == 2 }) {
			t.Errorf("nobody knows: a sees %q, b sees %q", a.picture(), b.picture())
		}
		wantFatal(t, c, membership.ErrRemoved)
		await(t, "2: a=alive b=alive", a, b)
		for name, n := range map[string]*node{"a": a, "b": b} { // c still gossips
			if slices.ContainsFunc(n.Neighbours(), func(other membership.Neighbour) bool { return other.ID == c.id }) {
				t.Errorf("%s: who left is to be reached", name)
			}
		}
		c.stop()
		for name, n := range map[string]*node{"a": a, "b": b} {
			if err := n.Admit(t.Context(), c.hello()); !errors.Is(err, membership.ErrRemoved) {
				t.Errorf("%s: request of who left: got %v, want ErrRemoved", name, err)
			}
		}
		if _, err := c.reopen(clusterName); !errors.Is(err, membership.ErrRemoved) {
			t.Errorf("start again: got %v, want ErrRemoved", err)
		}
	})
}

// leaveAtOnce makes two nodes leave concurrently. One of them must stay, with the error reason.
func leaveAtOnce(t *testing.T, a, b *node, reason error) (left, stays *node) {
	t.Helper()
	nodes, errs := []*node{a, b}, make([]error, 2)
	var both sync.WaitGroup
	for i, n := range nodes {
		both.Go(func() {
			// If the other node has left just before, this one gets no majority and tries again.
			for errs[i] = n.Leave(t.Context()); errors.Is(errs[i], membership.ErrNoMajority); errs[i] = n.Leave(t.Context()) {
				time.Sleep(pace / 10)
			}
		})
	}
	both.Wait()
	if errs[0] != nil {
		slices.Reverse(nodes)
		slices.Reverse(errs)
	}
	if errs[0] != nil || !errors.Is(errs[1], reason) {
		t.Fatalf("got %v, want nil and %v", errs, reason)
	}
	return nodes[0], nodes[1]
}

func TestConcurrentLeavesKeepTheLastMember(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		if err := a.Leave(t.Context()); !errors.Is(err, membership.ErrLastMember) {
			t.Errorf("alone: got %v, want ErrLastMember", err)
		}
		b := net.start(t, named("b"), seedsOf(a))
		await(t, "2: a=alive b=alive", a, b)
		awaitSynced(t, a, b)
		left, stays := leaveAtOnce(t, a, b, membership.ErrLastMember)
		left.stop()
		await(t, "1: "+stays.config.Name+"=alive", stays)
	})
}

// Either node could leave, but not both. Consensus orders the two changes, and the second sees the
// result of the first.
func TestConcurrentLeavesKeepAMajority(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		d := net.start(t, named("d"), seedsOf(a))
		await(t, "4: a=alive b=alive c=alive d=alive", a, b, c, d)
		b.kill()
		await(t, "4: a=alive b=failed c=alive d=alive", a, c, d)
		awaitSynced(t, a, c, d)
		_, stays := leaveAtOnce(t, c, d, membership.ErrTooFewStay)
		await(t, "3: a=alive b=failed "+stays.config.Name+"=alive", a, stays)
		if err := stays.MayLeave(); !errors.Is(err, membership.ErrTooFewStay) {
			t.Errorf("asked again: got %v, want ErrTooFewStay", err)
		}
	})
}

func TestOnlyAMemberWithAMajorityLeaves(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		d := net.start(t, named("d"), seedsOf(a), unsynced())
		await(t, "3: a=alive b=alive c=alive d=syncing", a, d)
		if err := d.Leave(t.Context()); !errors.Is(err, membership.ErrNotMember) {
			t.Errorf("learner: got %v, want ErrNotMember", err)
		}
		d.kill()
		b.kill()
		c.kill()
		await(t, "3: a=alive b=failed c=failed d=failed", a)
		if err := a.Leave(t.Context()); !errors.Is(err, membership.ErrMinority) {
			t.Errorf("one of three: got %v, want ErrMinority", err)
		}
		select {
		case err := <-a.Fatal():
			t.Errorf("it must end, %v, though it did not leave", err)
		default:
		}
	})
}

// The remaining member has accepted the change, but cannot learn alone that it is in force.
func TestLeaveReturnsOnceAnotherNodeKnows(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a, b := leavesUnheard(t, net, 5*pace)
		select {
		case err := <-a.Fatal():
			t.Errorf("it must end, %v, before another knows", err)
		default:
		}
		net.lose(func(string) bool { return false })
		must(t, a.Leave(t.Context()))
		if got, want := b.picture(), "1: b=alive"; got != want {
			t.Errorf("who stays: got %q, want %q", got, want)
		}
		wantFatal(t, a, membership.ErrRemoved)
	})
}

// In a cluster of two, the other member cannot complete the change alone.
func TestUnconfirmedLeaveIsCompletedAfterRestart(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a, b := leavesUnheard(t, net, pace)
		a.kill()
		net.lose(func(string) bool { return false })
		a = net.restart(t, a)
		await(t, "1: b=alive", b)
		wantFatal(t, a, membership.ErrRemoved)
	})
}

// A cancelled Leave may already have proposed the removal. Any member can complete it later,
// including the leaving node, which then exits immediately.
func TestNodeThatCompletesItsOwnRemovalInformsAnotherMember(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		first, second := pair(t, net)
		awaitSynced(t, first, second)
		if second.id < first.id { // the first one in this order completes changes
			first, second = second, first
		}
		net.lose(func(message string) bool { return strings.Contains(message, `"next":`) })
		if err := first.Leave(t.Context()); !errors.Is(err, membership.ErrNoMajority) {
			t.Fatalf("got %v, want ErrNoMajority", err)
		}
		net.lose(func(string) bool { return false })
		wantFatal(t, first, membership.ErrRemoved)
		first.stop()
		await(t, "1: "+second.config.Name+"=alive", second)
	})
}

// setAside gives a node the disk of a removed node after archiving, which keeps only the saved
// members.
func setAside(of *node) option {
	return func(n *node) {
		kept := of.disk.copy()
		maps.DeleteFunc(kept.values, func(name string, _ []byte) bool { return name == "roster" })
		n.disk = kept
	}
}

func TestForgottenNodeRejoinsWithANewID(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		awaitSaved(t, b, "a", "b", "c")
		b.kill()
		await(t, "3: a=alive b=failed c=alive", a, c)
		must(t, a.Forget(t.Context(), "b", false))
		await(t, "2: a=alive c=alive", a, c)
		// elsewhere: a and c still gossip to its old address.
		b2 := net.start(t, named("b"), setAside(b))
		await(t, "3: a=alive b=alive c=alive", a, b2, c)
		sameCluster(t, a, b2, c)
	})
}

func TestRemovedNodesBootstrapNoCluster(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		for _, n := range []*node{a, b, c} {
			awaitSaved(t, n, "a", "b", "c")
			n.kill()
		}
		b2 := net.start(t, named("b"), setAside(b), at(b.address))
		// The seed is the node itself.
		c2 := net.start(t, named("c"), setAside(c), at(c.address), seeds(c.address))
		await(t, "0: b=joining c=joining", b2, c2)
		time.Sleep(8 * pace) // longer than BootstrapAfter and SettleFor
		await(t, "0: b=joining c=joining", b2, c2)
		b2.kill()
		c2.kill()
		b2 = net.start(t, named("b"), data(b2), at(b.address)) // it still remembers
		await(t, "0: b=joining", b2)
		a = net.restart(t, a)
		awaitState(t, a, b2.id, membership.Syncing)
	})
}

// After a partition in which both sides removed the other, no member is left in the roster.
func TestNodesThatForcedEachOtherOutBootstrapNothing(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a, b := pair(t, net)
		awaitSaved(t, a, "a", "b")
		awaitSaved(t, b, "a", "b")
		net.split(a)
		await(t, "2: a=alive b=failed", a)
		await(t, "2: a=failed b=alive", b)
		for forgotten, by := range map[string]*node{"a": b, "b": a} {
			must(t, by.Forget(t.Context(), forgotten, true))
		}
		await(t, "1: a=alive", a)
		await(t, "1: b=alive", b)
		time.Sleep(2 * pace) // time for a round of saving
		must(t, a.Merge(b.State()))
		wantFatal(t, a, membership.ErrRemoved)
		time.Sleep(2 * pace)
		a.kill()
		b.kill()
		net.heal()
		a2 := net.start(t, named("a"), setAside(a), at(a.address))
		holds(t, "it founds nothing", func() bool { return a2.picture() == "0: a=joining" })
		c := net.start(t, named("c"), at(b.address)) // a new cluster at the old address of b
		await(t, "2: a=alive c=alive", a2, c)
	})
}

// lines is a log that can be read while it is written.
type lines struct {
	mu   sync.Mutex // guards text
	text bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lines) count(what string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), what)
}

func TestRemovedNodeWithoutOthersBootstrapsNothingAndWarns(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"))
		awaitSaved(t, a, "a")
		a.kill()
		for name, addresses := range map[string][]string{"no seeds": nil, "a seed that is none": {a.address}} {
			var log lines
			a2 := net.start(t, named("a"), setAside(a), at(a.address), seeds(addresses...), func(n *node) {
				n.config.Logger = hclog.New(&hclog.LoggerOptions{Output: &log})
			})
			holds(t, "it founds nothing", func() bool { return a2.picture() == "0: a=joining" })
			if got := log.count("may need to restart it with --join"); got != 1 {
				t.Errorf("%s: got %d warnings that it may need --join, want 1", name, got)
			}
			a2.kill()
		}
	})
}

// Only nodes that were in a cluster must not bootstrap one.
func TestNodeThatNeverJoinedMayBootstrapLater(t *testing.T) {
	membertest.Simulate(t, func(t *testing.T) {
		net := newNetwork()
		a := net.start(t, named("a"), seeds("127.0.0.1:1"))
		holds(t, "it looks for its seed", func() bool { return a.picture() == "0: a=joining" })
		a.kill()
		a = net.restart(t, a)
		await(t, "1: a=alive", a)
	})
}

func TestForgetPrefersADeadMemberToItsReplacement(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, _, c *node) {
		c.kill()
		net.start(t, named("c"), seedsOf(a), unsynced())
		await(t, "3: a=alive b=alive c=failed c=syncing", a)
		must(t, a.Forget(t.Context(), "c", false))
		await(t, "2: a=alive b=alive c=syncing", a)
	})
}
