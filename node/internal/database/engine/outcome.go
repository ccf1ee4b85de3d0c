package engine

import (
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication"
)

// This file finds out whether a commit that another node has overtaken is part of the chain of heads (A5).

const (
	// maxHandovers limits the handovers in a head.
	maxHandovers = 16
	// handoverTime is how long a handover stays in the head. Its writer has reached its deadline by then.
	handoverTime = 2 * replication.RequestTimeout
)

var (
	errOvertaken = errors.New("another node has committed first")
	errYielded   = errors.New("another node keeps committing first")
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

// isOvertaken reports whether a commit has an unknown outcome only because of other commits.
func isOvertaken(err error) bool {
	missed, _ := errors.AsType[*replication.QuorumError](err)
	return IsUnknownOutcome(err) && (missed.Acks >= missed.Need || missed.Err == errYielded)
}

// onMajority turns the receipt of a later head into that of an earlier commit. The later head may no
// longer have the entries, so only a majority is known to have them (A3).
func onMajority(later receipt) receipt {
	later.Acks = min(later.Acks, later.N/2+1)
	return later
}

// resolve returns the outcome of an overtaken commit: nil, errOvertaken, or unknown if the heads do not show it.
func (a *attempt) resolve(unknown error) (receipt, error) {
	l := a.lane
	r := a.round
	for {
		current, result, err := a.getHead()
		if err != nil {
			return result, unknown
		}
		h, err := DecodeHead(current, nil)
		switch {
		case err != nil:
			return result, unknown
		case h.DescendsFrom(r.pass.next):
			return result, nil
		case h.Excludes(r.base, r.pass.next), h.HasAllHandoversSince(r.pass.next):
			return result, errOvertaken
		case !slices.Contains(r.base.Lineage, h.ID()) || replication.TimeLeft(a.ctx) < minTimeLeft:
			return result, unknown
		}
		// A reader has only given a new version to the base, or to the predecessor of an uncommitted base. Proposing
		// the same head again repeats nothing.
		result, err = l.cfg.Coordinator.UpdateHead(a.ctx, l.headKey, &l.series, func(current record) (record, bool) {
			found, _ := DecodeHead(current, h) // nil after an error
			return r.record, found == h
		})
		if err == nil {
			return result, nil
		}
		_, isNoOp := errors.AsType[*replication.ConditionError](err)
		if !isNoOp && !isOvertaken(err) && !errors.Is(err, errYielded) {
			return result, unknown
		}
	}
}
