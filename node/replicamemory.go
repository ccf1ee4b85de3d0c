package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/node/sleep"
)

// outgrownPercent is the size of the index, relative to its limit, at which a replica leaves. Members stop at 125%,
// so a replica with as much memory never gets there. The index then takes about 60% of the memory.
const outgrownPercent = 150

// checkReplicaMemory returns an error if this is a replica whose index is full because it is smaller than the
// members. A replica of their size stays ready with them, so that its clients can delete keys.
func (n *Node) checkReplicaMemory() error {
	s := n.membership.Snapshot()
	self, _ := s.Member(n.id)
	if !self.Replica {
		return nil
	}
	isAsSmall := func(m membership.Member) bool { return m.Counted && !m.Vacant && m.Memory <= self.Memory }
	if x := n.index.Usage(); x.Used >= x.Limit && !slices.ContainsFunc(s.Members, isAsSmall) {
		return n.tooSmallError()
	}
	return n.checkOutgrown()
}

// checkOutgrown returns an error once leaveWhenOutgrown has started to leave.
func (n *Node) checkOutgrown() error {
	if n.restart.isOutgrown.Load() {
		return n.tooSmallError()
	}
	return nil
}

func (n *Node) tooSmallError() error {
	return fmt.Errorf("this replica has too little memory (%d MiB) for the cluster's keys and tombstones; "+
		"restart it with as much memory as the members have", n.budget.Memory>>20)
}

// leaveWhenOutgrown makes a replica leave before it runs out of memory. Serve then deletes its data and keeps it
// from joining again. A replica that crashed instead would copy the data repeatedly, and block purging meanwhile.
func (n *Node) leaveWhenOutgrown(ctx context.Context) {
	for sleep.For(ctx, diskStateInterval) == nil {
		if x := n.index.Usage(); !n.members.View().IsReplica() || x.Used < x.Limit/100*outgrownPercent {
			continue
		}
		if !n.restart.isOutgrown.Swap(true) {
			n.logger.Error("leaving the cluster", "error", n.tooSmallError())
		}
		if n.membership.Leave(ctx) == nil {
			return
		}
	}
}
