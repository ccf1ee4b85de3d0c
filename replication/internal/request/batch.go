package request

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
)

// part is the subset of a batch that goes to one replica.
type part struct {
	id      string // of the replica
	records []kv.Record
	calls   []PendingCall // one for each record
}

// split divides a batch into one part for each replica.
func split(batch []*queuedWrite) (parts []*part) {
	for _, next := range batch {
		for _, call := range next.calls {
			i := 0
			for i < len(parts) && parts[i].id != call.ID {
				i++
			}
			if i == len(parts) {
				parts = append(parts, &part{
					id:      call.ID,
					records: make([]kv.Record, 0, len(batch)),
					calls:   make([]PendingCall, 0, len(batch)),
				})
			}
			parts[i].records = append(parts[i].records, next.record)
			parts[i].calls = append(parts[i].calls, call)
		}
	}
	return parts
}

// deliver passes one reply to each write of the part.
func (p *part) deliver(outcomes []kv.Outcome, err error) {
	for i, call := range p.calls {
		call.Deliver(writeReply(p.records, outcomes, err, i))
	}
}

// answerFunc receives the result of a call with several records or prepare messages: one outcome for
// each, or an error for all. It must not block.
type answerFunc = func(outcomes []kv.Outcome, err error)

// writeReply returns the reply for records[i], given the result of the call that carried records.
func writeReply(records []kv.Record, outcomes []kv.Outcome, err error, i int) Reply {
	got := Reply{Sent: &records[i], Err: err}
	if err == nil {
		got.MaybeDuplicated = outcomes[i].Twice
		got.Current, got.Err = kv.Accepted(outcomes[i:i+1], records[i])
	}
	return got
}

// writeTo sends records to a peer.
func (s *Sender) writeTo(id string, records []kv.Record, until time.Time, t *Turn, answer answerFunc) {
	sent := time.Now()
	if until.IsZero() {
		until = sent.Add(kv.DefaultStragglerTimeout + kv.TransferTime(SizeOf(records)))
	}
	isBystander := s.Members().View().IsOtherReplica(id)
	if isBystander {
		t = nil
	}
	s.Peers.BeginWrite(id, records, until, func(outcomes []kv.Outcome, err error) {
		t.countReply()
		if err == nil && len(outcomes) != len(records) {
			err = fmt.Errorf("%w: %d outcomes for %d records", kv.ErrInvalidResponse, len(outcomes), len(records))
		}
		if err != nil {
			outcomes = nil
		} else if !isBystander {
			took := time.Since(sent)
			s.latencies.observe(id, took)
			s.observeWrite(id, took)
		}
		s.Report(id, sent, cmp.Or(err, findInvalid(records, outcomes)))
		if errors.Is(err, kv.ErrDiskFull) { // it concerns the whole call, so the records may be stored
			err = errors.New(err.Error())
		}
		answer(outcomes, err)
		s.logRejections(id, records, outcomes)
	})
}

// findInvalid returns an error for the first outcome that no correct store could have returned, or
// nil.
func findInvalid(records []kv.Record, outcomes []kv.Outcome) error {
	for i := range outcomes {
		if _, err := kv.Accepted(outcomes[i:i+1], records[i]); errors.Is(err, kv.ErrInvalidResponse) {
			return err
		}
	}
	return nil
}

// logRejections logs why a peer rejected records.
func (s *Sender) logRejections(id string, records []kv.Record, outcomes []kv.Outcome) {
	for i := range outcomes {
		switch err := outcomes[i].Err; {
		case err == nil:
		case errors.Is(err, kv.ErrClosed), errors.Is(err, kv.ErrFenced), errors.Is(err, kv.ErrNotReady):
			// These are routine. A node that is starting or leaving rejects every write, and so
			// does a node that has promised a higher ballot.
			s.Logger.Debug("node rejected a write", "node", id, "key", records[i].Key, "error", err)
		default:
			s.Logger.Warn("node rejected a write", "node", id, "key", records[i].Key, "error", err)
		}
	}
}
