package peer

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/protocol7/snakes/membership"
)

func TestVanishedReplicasDoNotDelayTheProbeOfAMember(t *testing.T) {
	var neighbours []membership.Neighbour
	for i := range 100 {
		neighbours = append(neighbours, membership.Neighbour{ID: fmt.Sprint(i), Replica: true})
	}
	member := membership.Neighbour{ID: "member"}
	neighbours = append(neighbours, member)
	p := NewLinkProber(func() []membership.Neighbour { return neighbours }, nil, nil, hclog.NewNullLogger())
	if got := p.chooseTargets(time.Now()); len(got) != 1+maxReplicaProbes || !slices.Contains(got, member) {
		t.Errorf("got %+v, want the member and %d replicas", got, maxReplicaProbes)
	}
}
