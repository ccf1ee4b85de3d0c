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

// send sends a batch to its replicas without waiting for them. until is when the calls to peers
// expire, or zero for the timeout of plain writes.
func (w *Writer) send(batch []*queuedWrite, until time.Time, t *turn) {
	for _, p := range split(batch) {
		if w.sender.IsSelf(p.id) {
			go w.store(p, t)
		} else {
			w.sender.writeTo(p, until, t)
		}
	}
}

// writeTo sends a part to a peer.
func (s *Sender) writeTo(p *part, until time.Time, t *turn) {
	sent := time.Now()
	if until.IsZero() {
		until = sent.Add(kv.DefaultStragglerTimeout + kv.TransferTime(SizeOf(p.records)))
	}
	s.Peers.BeginWrite(p.id, p.records, until, func(outcomes []kv.Outcome, err error) {
		t.countReply()
		if err == nil && len(outcomes) != len(p.records) {
			err = fmt.Errorf("%w: %d outcomes for %d records", kv.ErrInvalidResponse, len(outcomes), len(p.records))
		}
		if err != nil {
			outcomes = nil
		} else {
			took := time.Since(sent)
			s.latencies.observe(p.id, took)
			s.observeWrite(p.id, took)
		}
		s.Report(p.id, sent, cmp.Or(err, p.findInvalid(outcomes)))
		if errors.Is(err, kv.ErrDiskFull) { // it concerns the whole call, so the records may be stored
			err = errors.New(err.Error())
		}
		p.deliver(outcomes, err)
		s.logRejections(p, outcomes)
	})
}

// findInvalid returns an error for the first outcome that no correct store could have returned, or
// nil.
func (p *part) findInvalid(outcomes []kv.Outcome) error {
	for i := range outcomes {
		if _, err := kv.Accepted(outcomes[i:i+1], p.records[i]); errors.Is(err, kv.ErrInvalidResponse) {
			return err
		}
	}
	return nil
}

// deliver passes one reply to each write of the part: its outcome, or err if that is not nil.
func (p *part) deliver(outcomes []kv.Outcome, err error) {
	for i, call := range p.calls {
		got := Reply{Sent: &p.records[i], Err: err}
		if err == nil {
			got.MaybeDuplicated = outcomes[i].Twice
			got.Current, got.Err = kv.Accepted(outcomes[i:i+1], p.records[i])
		}
		call.Deliver(got)
	}
}

// logRejections logs why a peer rejected records.
func (s *Sender) logRejections(p *part, outcomes []kv.Outcome) {
	for i := range outcomes {
		switch err := outcomes[i].Err; {
		case err == nil:
		case errors.Is(err, kv.ErrClosed), errors.Is(err, kv.ErrFenced), errors.Is(err, kv.ErrNotReady):
			// These are routine. A node that is starting or leaving rejects every write, and so
			// does a node that has promised a higher ballot.
			s.Logger.Debug("replica rejected a write", "node", p.id, "key", p.records[i].Key, "error", err)
		default:
			s.Logger.Warn("replica rejected a write", "node", p.id, "key", p.records[i].Key, "error", err)
		}
	}
}
