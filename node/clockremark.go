package node

import (
	"math"

	"github.com/protocol7/snakes/node/internal/health/machinetime"
	"github.com/protocol7/snakes/replication"
)

// reliesOnOwnClock reports whether this node stores values with a TTL while the machine's clock is
// not synchronised, for example by NTP. After all machines have been off, only their wall clocks
// can tell how much time has passed.
func (n *Node) reliesOnOwnClock() bool {
	return machinetime.IsUnsynchronised() && n.hasExpiringValues()
}

// hasExpiringValues reports whether this node stores a client's value with a TTL.
func (n *Node) hasExpiringValues() bool {
	for key := range n.store.ScanExpiring(math.MaxInt64) {
		if !replication.IsInternalKey(key) {
			return true
		}
	}
	return false
}

// isTimeUnknown reports whether this node has caught up but does not know the cluster time. Readiness ignores
// that state, because it can affect all members that have survived a power failure.
func (n *Node) isTimeUnknown() bool {
	_, isKnown := n.replication.Replica.ClusterTime()
	return !isKnown && n.replication.Replica.CheckSynced() == nil
}
