package node

import (
	"math"

	"github.com/protocol7/snakes/replication"
)

// reliesOnOwnClock reports whether there are values that expire while no program keeps this
// machine's clock right. When all machines have been off, only their clocks tell for how long.
func (n *Node) reliesOnOwnClock() bool { return isUnsynchronised() && n.hasExpiringValues() }

// hasExpiringValues reports whether this node has a value of a client with a time to live.
func (n *Node) hasExpiringValues() bool {
	for key := range n.store.Ending(math.MaxInt64) {
		if !replication.OwnKey(key) {
			return true
		}
	}
	return false
}
