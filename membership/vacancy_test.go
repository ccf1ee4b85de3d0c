package membership_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
)

// vacancies returns the vacancies that a node knows.
func vacancies(n *node) []membership.Member {
	return slices.DeleteFunc(slices.Clone(n.Snapshot().Members), func(m membership.Member) bool { return !m.Vacant })
}

func TestVacancyHoldsTheSeatUntilANodeFillsIt(t *testing.T) {
	for _, name := range []string{"c", "renamed"} {
		simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
			awaitSynced(t, a)
			awaitSynced(t, b)
			c.stop()
			await(t, "3: a=alive b=alive c=stopped", a, b)
			before, _ := a.Snapshot().Member(c.id)
			must(t, a.Vacate(t.Context(), c.id))
			await(t, "3: a=alive b=alive c=stopped", a, b)
			if got := vacancies(a); len(got) != 1 || !got[0].Counted || got[0].Live || got[0].Address != c.address || !got[0].Since.Equal(before.Since) {
				t.Fatalf("got vacancies %+v, want one that looks like %+v", got, before)
			}
			for _, n := range []*node{a, b} {
				if err := n.Admit(t.Context(), c.hello()); !errors.Is(err, membership.ErrRemoved) {
					t.Errorf("a request of the old node: got %v, want ErrRemoved", err)
				}
			}
			b.kill()
			b = net.restart(t, b)
			await(t, "3: a=alive b=alive c=stopped", a, b)

			returned := net.start(t, named(name), seedsOf(a))
			await(t, "3: a=alive b=alive "+name+"=alive", a, b, returned)
		})
	}
}

func TestVacateNeedsAMajorityAndAFailedMember(t *testing.T) {
	simulateTrio(t, func(t *testing.T, net *network, a, b, c *node) {
		awaitSynced(t, a)
		if err := a.Vacate(t.Context(), c.id); !errors.Is(err, membership.ErrMemberAlive) {
			t.Errorf("a live member: got %v, want ErrMemberAlive", err)
		}
		net.split(a)
		await(t, "3: a=alive b=failed c=failed", a)
		if err := a.Vacate(t.Context(), c.id); !errors.Is(err, membership.ErrNoMajority) {
			t.Errorf("in a minority: got %v, want ErrNoMajority", err)
		}
		if got := vacancies(a); len(got) > 0 {
			t.Errorf("got vacancies %+v, want none", got)
		}
	})
}

func TestRunningMemberIsVacatedOnlyIfItCannotWrite(t *testing.T) {
	knowsDisks := func(n *node) {
		n.config.BrokenDisks = []string{"failed"}
		n.config.FullDisk = "full"
	}
	for disk, want := range map[string]error{"failed": nil, "full": nil, "memory": membership.ErrMemberAlive} {
		simulateWithReplica(t, func(t *testing.T, _ *network, a, b, c, _ *node) {
			awaitSynced(t, a)
			awaitSynced(t, b)
			c.SetDisk(disk)
			time.Sleep(10 * pace) // on the fake clock, for gossip to spread the disk state
			if err := a.Forget(t.Context(), c.id, false); !errors.Is(err, membership.ErrMemberAlive) {
				t.Errorf("%s: Forget returned %v, want ErrMemberAlive", disk, err)
			}
			if err := a.Vacate(t.Context(), c.id); !errors.Is(err, want) || a.Snapshot().Known() != 3 {
				t.Errorf("%s: got %v and %d seats, want %v and 3", disk, err, a.Snapshot().Known(), want)
			}
		}, knowsDisks)
	}
}
