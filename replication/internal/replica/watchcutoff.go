package replica

import (
	"slices"
	"time"
)

const (
	// cutOffTime is how long a node must lack a live majority before it ends its watches. A member
	// that has only paused is live again by then.
	cutOffTime = 1500 * time.Millisecond
	// cutOffPoll is how often a hub checks for that.
	cutOffPoll = 250 * time.Millisecond
	// minWatchTime is how long such a node keeps a new watch open. It limits how often a client
	// reconnects if it knows no other node.
	minWatchTime = time.Second
)

// isCutOff reports whether a majority may have been accepting writes without this node for cutOffTime.
// That is not the case if exactly half of the members are live.
func (r *Replica) isCutOff() bool {
	view := r.Members.View()
	if view.MinoritySince.IsZero() || time.Since(view.MinoritySince) < cutOffTime {
		return false
	}
	return slices.ContainsFunc(view.Rosters, func(roster []string) bool {
		absent := 0
		for _, id := range roster {
			if member, _ := view.Member(id); !member.Live {
				absent++
			}
		}
		return absent > len(roster)/2
	})
}

// mustEnd reports whether this node is cut off, and w has delivered the writes that the node had when w
// noticed that. Later writes do not count, so that a busy watch ends too.
func (w *Watch) mustEnd() bool {
	if w.marker != nil || w.backlog != nil || time.Since(w.openedAt) < minWatchTime || !w.replica.isCutOff() {
		w.final = nil
		return false
	}
	if w.final == nil {
		w.final = w.replica.Seen()
	}
	return w.final.Missing(w.delivered) == 0
}
