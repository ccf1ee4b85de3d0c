package membership_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/membership"
)

func TestReplicaJoinsOnlyOnceHalfOfTheMembersCanReachIt(t *testing.T) {
	simulateWithReplica(t, func(t *testing.T, net *network, a, _, _, _ *node) {
		net.Lose(func(message string) bool {
			return strings.Contains(message, `"ping"`) && (strings.Contains(message, "from-b") || strings.Contains(message, "from-c"))
		})
		s := net.start(t, named("s"), seedsOf(a), asReplica)
		time.Sleep(2 * replicaTime) // on the fake clock; long enough to join and be removed
		await(t, "3: a=alive b=alive c=alive r=alive s=joining", a)
		if err := s.JoinProblem(); err == nil || !strings.Contains(err.Error(), "reach this node at "+s.Hello().Address) {
			t.Errorf("got the problem %v, want its address", err)
		}
		net.Lose(nil)
		await(t, "3: a=alive b=alive c=alive r=alive s=alive", a, s)
		if err := s.JoinProblem(); err != nil {
			t.Errorf("got the problem %v after joining", err)
		}
	}, func(n *node) { n.config.Settings = "from-" + n.config.Name })
}

func TestUnreachableReplicaCanBeForgottenAlthoughItGossips(t *testing.T) {
	simulateWithReplica(t, func(t *testing.T, _ *network, a, b, c, r *node) {
		if err := a.Forget(t.Context(), "r", false); !errors.Is(err, membership.ErrMemberAlive) {
			t.Fatalf("got %v for a reachable replica", err)
		}
		for _, n := range []*node{a, b, c} {
			n.Failed(r.id, time.Now(), context.DeadlineExceeded)
		}
		if err := a.RemoveStoppedReplicas(t.Context()); err != nil || len(a.Snapshot().Members) != 4 {
			t.Fatalf("a running replica was treated as stopped: %v", err)
		}
		if err := a.Forget(t.Context(), "r", false); err != nil {
			t.Fatal(err)
		}
		awaitFatal(t, r, membership.ErrReplicaRemoved)
	})
}

func TestReplicaProbesAnotherThatFailsRequests(t *testing.T) {
	simulateWithReplica(t, func(t *testing.T, net *network, a, _, _, r *node) {
		s := net.start(t, named("s"), seedsOf(a), asReplica)
		await(t, "3: a=alive b=alive c=alive r=alive s=alive", r)
		r.Failed(s.id, time.Now(), context.DeadlineExceeded)
		if got := len(r.Neighbours()); got != 4 {
			t.Errorf("got %d neighbours, want the members and the other replica", got)
		}
	})
}
