package head

import (
	"slices"
	"time"

	"github.com/protocol7/snakes/replication"
)

const (
	// maxHandovers limits the handovers in a head.
	maxHandovers = 16
	// handoverTime is how long a handover stays in the head. Its writer has reached its deadline by then.
	handoverTime = 2 * replication.RequestTimeout
)

// Handover identifies the last head of a process before another process has committed. A fast writer replaces the
// whole lineage within milliseconds, whereas a handover stays.
type Handover struct {
	Writer uint64 `json:"writer"`
	Head   uint64 `json:"head"`
	Stamp  int64  `json:"stamp"` // of the head that has followed
}

// NoteHandover updates the handovers of h, the successor of base.
func (h *Head) NoteHandover(base *Head) {
	isNew := base.Writer != h.Writer && base.ID() != 0
	h.Handovers = nil
	if isNew {
		h.Handovers = append(h.Handovers, Handover{base.Writer, base.ID(), h.Stamp})
	}
	for _, old := range base.Handovers {
		isCurrent := time.Duration(h.Stamp-old.Stamp) < handoverTime && !(isNew && old.Writer == base.Writer)
		if isCurrent && len(h.Handovers) < maxHandovers {
			h.Handovers = append(h.Handovers, old)
		}
	}
}

// DescendsFrom reports whether h is known to be other or to follow it.
func (h *Head) DescendsFrom(other *Head) bool {
	return slices.Contains(h.Lineage, other.ID()) || h.hasHandoverFrom(other)
}

func (h *Head) hasHandoverFrom(other *Head) bool {
	return slices.ContainsFunc(h.Handovers, func(o Handover) bool { return o.Head == other.ID() })
}

// Excludes reports whether the committed head h shows that next, the successor of base, is not in the chain. base
// itself may never have been committed. h must not be known to descend from next.
func (h *Head) Excludes(base, next *Head) bool {
	return slices.Index(h.Lineage, base.ID()) > 0 || base.Writer == next.Writer && h.hasHandoverFrom(base) ||
		h.hasRivalOf(next) || next.hasRivalOf(h)
}

// hasRivalOf reports whether the lineage of h has another head in the position of other.
func (h *Head) hasRivalOf(other *Head) bool {
	if h.Created != other.Created || h.Sequence < other.Sequence || other.ID() == 0 {
		return false
	}
	age := h.Sequence - other.Sequence
	return age < uint64(len(h.Lineage)) && h.Lineage[age] != other.ID()
}

// HasAllHandoversSince reports whether h is a later head that would still have the handover from other.
func (h *Head) HasAllHandoversSince(other *Head) bool {
	return h.Created == other.Created && h.Sequence > other.Sequence && len(h.Handovers) < maxHandovers &&
		time.Duration(h.Stamp-other.Stamp) < handoverTime
}

// Follows reports whether h is other or its direct successor, and both are ready. Either may be nil.
func (h *Head) Follows(other *Head) bool {
	return h != nil && other != nil && h.State == Ready && other.State == Ready &&
		slices.Contains(h.Lineage[:min(len(h.Lineage), 2)], other.ID())
}
