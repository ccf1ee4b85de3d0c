package check

import (
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
)

// Among three members, a node writes a key in one round trip unless another node has written it in the last two
// seconds. If such a write meets that of another node while the third member is failing, its outcome may be unknown.

const (
	// rivalMemory is how long after the start of another node's write a node certainly takes two round trips.
	rivalMemory = 1500 * time.Millisecond
	// rivalDelay is how long after its acknowledgement that write may still be missing on the node.
	rivalDelay = 250 * time.Millisecond
)

// isFirstRace reports whether o is a write with an unknown outcome that has raced with the write of another node, on a
// key that no other node had just written.
func isFirstRace(o history.Operation, operations []history.Operation) bool {
	if o.Kind == history.Get || o.Outcome != history.Unknown {
		return false
	}
	hasRaced := false
	for _, rival := range operations {
		switch {
		case rival.Kind == history.Get || rival.Key != o.Key || rival.Node == o.Node || rival.Start > o.End:
		case rival.End > o.Start-rivalDelay:
			hasRaced = true
		case rival.Outcome == history.Done && rival.Start > o.Start-rivalMemory:
			return false
		}
	}
	return hasRaced
}
