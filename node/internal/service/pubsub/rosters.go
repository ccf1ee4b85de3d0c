package pubsub

import (
	"slices"
	"time"
)

// rosterHistory holds the rosters in which a message that no survey has covered may have succeeded.
type rosterHistory []pastRoster

type pastRoster struct {
	ids []string
	// endedAt is when the roster was first missing from the View, or zero while it is in the View.
	endedAt time.Time
}

// observe records the rosters of the current View.
func (h *rosterHistory) observe(view *View) {
	for _, ids := range view.Rosters {
		if !slices.ContainsFunc(*h, func(r pastRoster) bool { return slices.Equal(r.ids, ids) }) {
			*h = append(*h, pastRoster{ids: ids})
		}
	}
	for i := range *h {
		r := &(*h)[i]
		if slices.ContainsFunc(view.Rosters, func(ids []string) bool { return slices.Equal(r.ids, ids) }) {
			r.endedAt = time.Time{}
		} else if r.endedAt.IsZero() {
			r.endedAt = time.Now()
		}
	}
}

// forget drops the rosters whose messages had all succeeded or failed by the time verified.
func (h *rosterHistory) forget(verified time.Time) {
	*h = slices.DeleteFunc(*h, func(r pastRoster) bool {
		return !r.endedAt.IsZero() && verified.Sub(r.endedAt) > publishTimeout
	})
}

// isCoveredBy reports whether self and the witnesses share a node with every majority of every roster.
//
// That includes the rosters between them, which this node may never have seen. Such a roster has all
// nodes that the known ones have in common, and any of the others. The absent nodes cannot be its
// majority unless they outnumber the witnesses among the common nodes.
func (h rosterHistory) isCoveredBy(self string, witnesses []string) bool {
	rostersOf := make(map[string]int)
	for _, r := range h {
		for _, id := range r.ids {
			rostersOf[id]++
		}
	}
	balance := 0
	for id, rosters := range rostersOf {
		if id != self && !slices.Contains(witnesses, id) {
			balance--
		} else if rosters == len(h) {
			balance++
		}
	}
	return balance >= 0
}
