package membership

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/protocol7/snakes/membership/roster"
)

// needsCallBack reports whether this node may join only once the members can reach it. They cannot pull from an
// unreachable node, so it would block purging until they removed it, and would then copy all data again.
func (j *joiner) needsCallBack() bool {
	return j.cfg.Replica && j.ledger.Roster().IsZero() || j.lostCluster()
}

// isReachableFrom reports whether half of the responding members can reach this node. Otherwise a majority would
// remove it again. Any request from a member counts too, because a distant one cannot finish its ping in time.
func (j *joiner) isReachableFrom(ctx context.Context, cluster *rosterUpdate) bool {
	var reached, failed atomic.Int32
	forAll(cluster.Knowledge.Roster.Members(), func(id string) {
		i, err := decodeInfo(cluster.Infos[id], j.cfg.Now())
		if err != nil || roster.IsVacancy(id) {
			return // there is no address to ask
		}
		a, err := j.messenger.call(ctx, id, i.Address, message{Ping: true, CallBack: true})
		if p, _ := j.view.peerOf(id); err == nil && !a.Unreachable || !p.requestedAt.IsZero() {
			reached.Add(1)
		} else if err == nil {
			failed.Add(1)
		}
	})
	if reached.Load() >= failed.Load() {
		return reached.Load() > 0
	}
	err := UnreachableError("the members", j.view.Hello().Address)
	if j.unreachable.Load() != nil { // the first ping may just have been slow
		j.warnOnce("waiting to join the cluster", err)
	}
	j.unreachable.Store(err)
	return false
}

// UnreachableError returns the advice for a node that others cannot connect to at its advertised address.
func UnreachableError(others, address string) error {
	_, port, _ := net.SplitHostPort(address) // an advertised address is valid
	return fmt.Errorf("%s cannot reach this node at %s; allow TCP and UDP to port %s on this machine, "+
		"or correct --advertise", others, address, port)
}
