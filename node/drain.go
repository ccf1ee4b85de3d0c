package node

import (
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/errkind"
	"github.com/protocol7/snakes/replication"
)

// Drain directs clients and other members away from this node until Undrain or a restart. It
// implements api.Config.Operations.
func (n *Node) Drain() error {
	n.drainMu.Lock()
	defer n.drainMu.Unlock()
	n.stepDown(context.Background(), func() {
		if !n.isDrained.Swap(true) {
			n.logger.Info("drained: clients and members use other nodes, until a restart or undrain")
		}
		n.membership.SetDraining(true)
		n.streams.Disconnect() // their clients resume on other nodes
		n.redis.EndConnections()
	})
	return nil
}

// awaitBalancers makes the health checks of a stopping node fail, and waits until load balancers have noticed. Unlike
// Drain, it leaves connections open, because a load balancer would send their clients back to this node. For the same
// reason, a Sentinel master keeps its role until the shutdown.
func (n *Node) awaitBalancers() {
	hasAlternative := slices.ContainsFunc(n.members.View().Others, func(m replication.Member) bool { return m.Live })
	wait := min(n.status.Probes.TimeToNotice(), n.cfg.DrainTimeout/3)
	if !hasAlternative || wait == 0 {
		return
	}
	n.logger.Info("serving until load balancers have noticed the shutdown", "for", wait.Round(time.Millisecond))
	n.drainMu.Lock()
	n.keepsMasterRole.Store(n.status.Ready() == nil)
	n.isDrained.Store(true)
	n.membership.SetDraining(true)
	n.drainMu.Unlock()
	time.Sleep(wait)
}

// Undrain puts a drained node back into service. It implements api.Config.Operations.
func (n *Node) Undrain() error {
	n.drainMu.Lock()
	defer n.drainMu.Unlock()
	if n.isLeaving.Load() {
		return errkind.ErrLeaving
	}
	if n.isDrained.Swap(false) {
		n.logger.Info("undrained: clients and members may use this node again")
	}
	n.membership.SetDraining(false)
	return nil
}

// drainToLeave makes the other members avoid this node while it leaves.
func (n *Node) drainToLeave() {
	n.drainMu.Lock()
	defer n.drainMu.Unlock()
	n.membership.SetDraining(true)
}

// cancelLeave makes the node an ordinary member again. A node that was drained stays drained.
func (n *Node) cancelLeave() {
	n.drainMu.Lock()
	defer n.drainMu.Unlock()
	n.membership.SetDraining(n.isDrained.Load())
	n.isLeaving.Store(false)
}
