package engine

import (
	"errors"
	"slices"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
)

// This file finds out whether a commit that another node has overtaken is part of the chain of heads (A5).

var (
	errOvertaken = errors.New("another node has committed first")
	errYielded   = errors.New("another node keeps committing first")
)

// isOvertaken reports whether a commit has an unknown outcome only because of other commits.
func isOvertaken(err error) bool {
	missed, _ := errors.AsType[*replication.QuorumError](err)
	return store.IsUnknownOutcome(err) && (missed.Acks >= missed.Need || missed.Err == errYielded)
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
		h, err := head.Decode(current, nil)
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
			found, _ := head.Decode(current, h) // nil after an error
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
