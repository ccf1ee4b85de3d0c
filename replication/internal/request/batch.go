package request

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
)

// part is what one replica gets of a batch.
type part struct {
	id      string // of the replica
	records []kv.Record
	calls   []PendingCall // one for each record
}

// split returns what each replica gets of a batch.
func split(batch []*queuedWrite) (parts []*part) {
	for _, next := range batch {
		for _, call := range next.calls {
			i := 0
			for i < len(parts) && parts[i].id != call.ID {
				i++
			}
			if i == len(parts) {
				parts = append(parts, &part{call.ID, make([]kv.Record, 0, len(batch)), make([]PendingCall, 0, len(batch))})
			}
			parts[i].records = append(parts[i].records, next.record)
			parts[i].calls = append(parts[i].calls, call)
		}
	}
	return parts
}

// send sends a batch to its replicas. It does not wait for them. until is when the calls to other
// nodes end; zero: when those of plain writes do.
func (w *Writer) send(batch []*queuedWrite, until time.Time, t *turn) {
	for _, p := range split(batch) {
		if w.sender.IsSelf(p.id) {
			go w.store(p, t)
		} else {
			w.sender.writeTo(p, until, t)
		}
	}
}

// writeTo sends another node its part of a batch.
func (s *Sender) writeTo(p *part, until time.Time, t *turn) {
	sent := time.Now()
	if until.IsZero() {
		until = sent.Add(kv.DefaultStragglerTimeout + kv.More(SizeOf(p.records)))
	}
	s.Peers.BeginWrite(p.id, p.records, until, func(outcomes []kv.Outcome, err error) {
		t.countAnswer()
		if err == nil && len(outcomes) != len(p.records) {
			err = fmt.Errorf("%w: %d outcomes for %d records", kv.ErrNonsense, len(outcomes), len(p.records))
		}
		if err != nil {
			outcomes = nil
		} else {
			s.latencies.observe(p.id, time.Since(sent))
		}
		s.Report(p.id, sent, cmp.Or(err, p.findNonsense(outcomes)))
		if errors.Is(err, kv.ErrDiskFull) { // of the call: the records may be stored
			err = errors.New(err.Error())
		}
		p.deliver(outcomes, err)
		s.logRefusals(p, outcomes)
	})
}

// findNonsense returns the first error for an outcome that no store has, or nil.
func (p *part) findNonsense(outcomes []kv.Outcome) error {
	for i := range outcomes {
		if _, err := kv.Accepted(outcomes[i:i+1], p.records[i]); errors.Is(err, kv.ErrNonsense) {
			return err
		}
	}
	return nil
}

// deliver delivers the replies of a replica: the outcomes of its store, or err for all.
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

// logRefusals logs why another node did not take some records.
func (s *Sender) logRefusals(p *part, outcomes []kv.Outcome) {
	for i := range outcomes {
		switch err := outcomes[i].Err; {
		case err == nil:
		case errors.Is(err, kv.ErrClosed), errors.Is(err, kv.ErrFenced), errors.Is(err, kv.ErrNotReady):
			// A node that leaves or starts says so for each write, and so does one that has promised a
			// newer version.
			s.Logger.Debug("replica does not take a write", "node", p.id, "key", p.records[i].Key, "error", err)
		default:
			s.Logger.Warn("replica refused a write", "node", p.id, "key", p.records[i].Key, "error", err)
		}
	}
}
