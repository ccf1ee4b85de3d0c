package node

import (
	"slices"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/cluster/shutdown"
	"github.com/protocol7/snakes/test/support/nodetest"
)

func TestSurplusMemberLeavesWhenItStopsAndRejoinsDespiteNoRejoin(t *testing.T) {
	t.Parallel()
	nodes := runCluster(t, Config{ClusterSize: 3, DrainTimeout: time.Minute}, "a", "b", "c", "d")
	surplus := nodes[3]
	surplus.Stop(t)()
	if self, _ := surplus.membership.Snapshot().Member(surplus.id); self.Counted {
		t.Fatal("the node has stopped as a member")
	}
	nodetest.AwaitStates(t, "3: alive alive alive", nodes[:3]...)
	serve(t, Config{Name: "d", Data: surplus.cfg.Data, ClusterSize: 3, NoRejoin: true})
	nodetest.AwaitStates(t, "4: alive alive alive alive", nodes[:3]...)
}

func TestSurplusStepOutlastsItsDeadlineOnlyForTheQuorum(t *testing.T) {
	t.Parallel()
	nodes := runCluster(t, Config{ClusterSize: 3, DrainTimeout: time.Minute}, "a", "b", "c", "d")
	rival := nodes[0].membership
	if err := rival.AwaitTurnToLeave(t.Context()); err != nil {
		t.Fatal(err)
	}
	hasLeftAfterDeadline := func(n *running) bool {
		if err := n.stepRunner().RunStep(t.Context(), n.surplusStep(time.Now().Add(-time.Minute))); err != nil {
			t.Error(err)
		}
		return !slices.Contains(n.membership.Snapshot().Rosters[0], n.id)
	}
	if hasLeftAfterDeadline(nodes[2]) {
		t.Fatal("c has left without its turn")
	}
	nodetest.AwaitStates(t, "4: alive alive draining alive", nodes[3])
	time.AfterFunc(10*shutdown.MinStepTime, rival.EndTurnToLeave)
	if !hasLeftAfterDeadline(nodes[3]) {
		t.Error("d has stopped trying to leave, although c is stopping too")
	}
}
