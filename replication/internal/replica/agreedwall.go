package replica

import (
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/quorum"
)

// AgreedOffset returns how far the wall time on which the members agree is ahead of the cluster time. Unlike
// ToWall, it never follows a minority of the clocks, even briefly or while members are down.
//
// The offset is saved, so it may be outdated. isCurrent reports whether a majority of the clocks is being
// measured, or this node's own clock matches the offset.
func (t *ClusterTime) AgreedOffset() (offset time.Duration, isCurrent bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.agreedAhead, t.hasWallMajority || (t.readAhead()-t.agreedAhead).Abs() <= ExpiryMargin
}

// SetWallOffsets records how far the wall clocks of other members are ahead of the cluster time. It takes
// ownership of offsets, which omits the members that are not measured.
func (t *ClusterTime) SetWallOffsets(view *quorum.View, offsets []time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	members := len(view.Others)
	if view.Counts(view.Self) {
		members++
		offsets = append(offsets, t.readAhead())
	}
	t.agreedAhead, t.hasWallMajority = followMajority(t.agreedAhead, offsets, quorum.Majority(members))
}

// readAhead is like the field ahead, but includes a step that followWall has not seen yet. The caller holds t.mu.
func (t *ClusterTime) readAhead() time.Duration {
	local := t.Read()
	if ahead := local.Wall.Sub(t.base.Add(local.Up)); (ahead - t.ahead).Abs() > ExpiryMargin {
		return ahead
	}
	return t.ahead
}

// followMajority moves last only as far as a majority of the offsets lies beyond it. Three offsets of three
// thus give their median, and two give the value between them that is nearest to last. It sorts offsets.
func followMajority(last time.Duration, offsets []time.Duration, majority int) (next time.Duration, ok bool) {
	if len(offsets) < majority {
		return last, false
	}
	slices.Sort(offsets)
	return min(max(last, offsets[len(offsets)-majority]), offsets[majority-1]), true
}
