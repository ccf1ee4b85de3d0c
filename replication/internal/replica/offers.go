package replica

import (
	"errors"

	"github.com/protocol7/snakes/replication/internal/kv"
)

// writeOffered is Write for records of which some have an Offer. It stores those only if they pass their first phase.
func (r *Replica) writeOffered(records []kv.Record) []kv.Outcome {
	outcomes := make([]kv.Outcome, len(records))
	var promises []kv.PromiseRequest
	var updates []int // the index in records of each promise
	for i := range records {
		switch record := &records[i]; {
		case record.Offer == nil:
		case !record.Offer.Ballot.IsZero():
			promises = append(promises, kv.PromiseRequest{Key: record.Key, Version: record.Offer.Ballot})
			updates = append(updates, i)
		case !r.confirms(record):
			outcomes[i].Err = kv.ErrDeclined
		}
	}
	for n, o := range r.PromiseAll(promises) {
		if i := updates[n]; o.Err != nil || o.Current.Version.Compare(records[i].Offer.Base) > 0 {
			outcomes[i].Err = kv.ErrDeclined
		}
	}
	// The roster is read after the first phase, as a coordinator would read it after the reply.
	view := r.Members.View()
	taken := make([]kv.Record, 0, len(records))
	for i, record := range records {
		if record.Offer != nil && !view.IsMajorityWith(record.Offer.From) {
			outcomes[i].Err = kv.ErrDeclined
		}
		if outcomes[i].Err == nil {
			record.Offer = nil
			taken = append(taken, record)
		}
	}
	var written []kv.Outcome
	if len(taken) > 0 {
		written = r.WriteThen(taken, func() {})
	}
	for _, f := range promises { // no release will arrive; the coordinator's own lease protects the round
		r.leases.release(f.Key, f.Version)
	}
	for i := range outcomes {
		if outcomes[i].Err == nil {
			outcomes[i] = written[0]
			written = written[1:]
		}
	}
	return outcomes
}

// confirms reports whether a probe of this node would have allowed the version of a plain write.
func (r *Replica) confirms(record *kv.Record) bool {
	current, err := r.Lookup(record.Key)
	if err != nil {
		return errors.Is(err, kv.ErrNotFound)
	}
	return current.Version == record.Version || record.Version.IsInLaterTick(current.Version.Timestamp)
}
