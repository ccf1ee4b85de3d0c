package atomicdb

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

var errOvertaken = errors.New("another node has committed first")

// handover identifies the last head of a process before another process has committed. A fast writer replaces the
// whole lineage within milliseconds, whereas a handover stays. Release 1.4.0 drops it, which only loses knowledge.
type handover struct {
	Writer uint64 `json:"writer"`
	Head   uint64 `json:"head"`
	Stamp  int64  `json:"stamp"` // of the head that has followed
}

// noteHandover updates the handovers of h, the successor of base.
func (h *head) noteHandover(base *head) {
	isNew := base.writer != h.writer && base.id() != 0
	h.Handovers = nil
	if isNew {
		h.Handovers = append(h.Handovers, handover{base.writer, base.id(), h.stamp})
	}
	for _, old := range base.Handovers {
		isCurrent := time.Duration(h.stamp-old.Stamp) < handoverTime && !(isNew && old.Writer == base.writer)
		if isCurrent && len(h.Handovers) < maxHandovers {
			h.Handovers = append(h.Handovers, old)
		}
	}
}

// descendsFrom reports whether h is known to be other or to follow it.
func (h *head) descendsFrom(other *head) bool {
	return slices.Contains(h.lineage, other.id()) || h.hasHandoverFrom(other)
}

func (h *head) hasHandoverFrom(other *head) bool {
	return slices.ContainsFunc(h.Handovers, func(o handover) bool { return o.Head == other.id() })
}

// excludes reports whether h shows that base has another successor than next, from which h must not descend.
func (h *head) excludes(base, next *head) bool {
	return slices.Index(h.lineage, base.id()) > 0 || base.writer == next.writer && h.hasHandoverFrom(base)
}

// isOvertaken reports whether a commit has an unknown outcome although a majority has responded.
func isOvertaken(err error) bool {
	missed, _ := errors.AsType[*replication.QuorumError](err)
	return isUnknownOutcome(err) && missed.Acks >= missed.Need
}

// resolve returns the outcome of an overtaken commit: nil, errOvertaken, or unknown if the heads do not show it.
func (a *attempt) resolve(unknown error) (receipt, error) {
	l := a.lane
	r := a.round
	for {
		current, result, err := l.cfg.Coordinator.Get(a.ctx, l.headKey, replication.LevelQuorum)
		if err != nil {
			return result, unknown
		}
		h, err := decodeHead(current, nil)
		switch {
		case err != nil:
			return result, unknown
		case h.descendsFrom(r.pass.next):
			return result, nil
		case h.excludes(r.base, r.pass.next):
			return result, errOvertaken
		case h.id() != r.base.id() || h.id() == 0 || replication.TimeLeft(a.ctx) < minTimeLeft:
			return result, unknown
		}
		// A reader has only given the base a new version. Proposing the same successor again repeats nothing.
		result, err = l.cfg.Coordinator.UpdateHead(a.ctx, l.headKey, &l.series, func(current record) (record, bool) {
			h, _ := decodeHead(current, r.base) // nil after an error
			return r.record, h == r.base
		})
		if err == nil {
			return result, nil
		}
		if _, isNoOp := errors.AsType[*replication.ConditionError](err); !isNoOp && !isOvertaken(err) {
			return result, unknown
		}
	}
}
