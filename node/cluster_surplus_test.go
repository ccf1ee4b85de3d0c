package node

import (
	"testing"
	"time"
)

func TestSurplusMemberLeavesWhenItStopsAndRejoinsDespiteNoRejoin(t *testing.T) {
	t.Parallel()
	nodes := runCluster(t, Config{ClusterSize: 3, DrainTimeout: time.Minute}, "a", "b", "c", "d")
	surplus := nodes[3]
	surplus.stop(t)()
	if self, _ := surplus.membership.Snapshot().Member(surplus.id); self.Counted {
		t.Fatal("the node has stopped as a member")
	}
	awaitStates(t, "3: alive alive alive", nodes[:3]...)
	serve(t, Config{Name: "d", Data: surplus.cfg.Data, ClusterSize: 3, NoRejoin: true})
	awaitStates(t, "4: alive alive alive alive", nodes[:3]...)
}
