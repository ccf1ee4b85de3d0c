package engine

import (
	"time"

	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/token"
	"github.com/protocol7/snakes/replication/version"
)

// The messages of forwarding consist of the fields of package fields:
//
//	batch:    database, term, origin, serial, deadline
//	          count, ids of released holds
//	          count, transactions: starts a request, has waited, request
//	response: has run, is shared, distance, version of the head, its copies, outcomes as one field
//	outcomes: count, for each request: delay, is handed back, count, results: stamp, allowance, result
//
// An empty response means that the owner has failed.

// resultOverhead is the most that an encoded result takes in addition to its content.
const resultOverhead = 24

var errBadBatch = errkind.Errorf(errkind.ErrBadMessage, "the batch of forwarded transactions is invalid")

// ticket identifies a batch, and limits when it may run.
type ticket struct {
	number int
	term   uint64
	// serial counts the batches of the process with that origin.
	origin, serial uint64
	deadline       int64 // in milliseconds of the cluster time
}

// sentTransaction is a transaction in a batch.
type sentTransaction struct {
	hasWaited bool
	request   []byte
}

// batchResponse is what the owner has done with a batch.
type batchResponse struct {
	// hasRun is false if the batch has had no effect. isShared is set if the owner has other clients too.
	hasRun, isShared bool
	distance         time.Duration // of the owner from a majority
	receipt          receipt
	outcomes         []outcome
}

// outcome is the progress of a forwarded request. The transaction after those with results is postponed by delay,
// is handed back, or has not had its turn.
type outcome struct {
	results      []result
	delay        time.Duration
	isHandedBack bool
}

// result belongs to a transaction that has taken effect.
type result struct {
	stamp     int64
	allowance int64
	encoded   []byte // empty if a mark has omitted it
	isVital   bool   // is not encoded, see Remote.IsVital
}

// encodeBatch returns the message for a batch. body has as many transactions as counts adds up to.
func encodeBatch(t ticket, released []head.HoldID, counts []int, body []byte) []byte {
	b := fields.AppendNumbers(nil, uint64(t.number), t.term, t.origin, t.serial, uint64(t.deadline))
	b = fields.AppendNumbers(b, uint64(len(released)))
	for _, id := range released {
		b = fields.AppendNumbers(b, uint64(id))
	}
	return append(fields.AppendNumbers(b, uint64(sum(counts))), body...)
}

func decodeBatch(message []byte) (t ticket, released []head.HoldID, stages [][]sentTransaction, _ error) {
	r := fields.NewReader(message)
	number := r.Number()
	t = ticket{number: int(number), term: r.Number(), origin: r.Number(), serial: r.Number()}
	t.deadline = int64(r.Number())
	released = fields.List(r, func(r *fields.Reader) head.HoldID { return head.HoldID(r.Number()) })
	for range r.Count() {
		if r.Flag() || stages == nil {
			stages = append(stages, nil)
		}
		last := &stages[len(stages)-1]
		*last = append(*last, sentTransaction{hasWaited: r.Flag(), request: r.Bytes()})
	}
	if !r.IsComplete() || number > token.MaxDatabase || t.term == 0 || stages == nil {
		return t, nil, nil, errBadBatch
	}
	return t, released, stages, nil
}

func (p *batchResponse) encode() []byte {
	head, _ := p.receipt.Version.AppendBinary(nil) // cannot fail
	b := fields.AppendNumbers(fields.AppendFlags(nil, p.hasRun, p.isShared), uint64(p.distance))
	b = fields.AppendNumbers(fields.Append(b, head), uint64(p.receipt.Acks))
	return fields.Append(b, appendOutcomes(nil, p.outcomes))
}

// decodeResponse returns nil unless b is a valid response to requests with the given numbers of transactions.
func decodeResponse(b []byte, counts []int) *batchResponse {
	r := fields.NewReader(b)
	p := &batchResponse{hasRun: r.Flag(), isShared: r.Flag(), distance: time.Duration(r.Number())}
	head, err := version.Decode(r.Bytes())
	p.receipt = receipt{Version: head, Acks: int(r.Number())}
	p.outcomes = decodeOutcomes(r.Bytes(), counts)
	if err != nil || !r.IsComplete() || p.hasRun && p.outcomes == nil {
		return nil
	}
	return p
}

func appendOutcomes(b []byte, outcomes []outcome) []byte {
	b = fields.AppendNumbers(b, uint64(len(outcomes)))
	for _, o := range outcomes {
		b = fields.AppendFlags(fields.AppendNumbers(b, uint64(o.delay)), o.isHandedBack)
		b = fields.AppendNumbers(b, uint64(len(o.results)))
		for _, r := range o.results {
			b = fields.Append(fields.AppendNumbers(b, uint64(r.stamp), uint64(r.allowance)), r.encoded)
		}
	}
	return b
}

// decodeOutcomes is like decodeResponse for the outcomes alone.
func decodeOutcomes(b []byte, counts []int) []outcome {
	readResult := func(r *fields.Reader) result {
		return result{stamp: int64(r.Number()), allowance: int64(r.Number()), encoded: r.Bytes()}
	}
	r := fields.NewReader(b)
	outcomes := fields.List(r, func(r *fields.Reader) outcome {
		return outcome{delay: time.Duration(r.Number()), isHandedBack: r.Flag(), results: fields.List(r, readResult)}
	})
	if !r.IsComplete() || len(outcomes) != len(counts) {
		return nil
	}
	for i, o := range outcomes {
		if len(o.results) > counts[i] {
			return nil
		}
	}
	return outcomes
}

// Append appends the encoding of w to b.
func (w Watch) Append(b []byte) []byte {
	return fields.AppendNumbers(fields.AppendFlags(fields.Append(b, w.key), w.exists), uint64(w.stamp), uint64(w.asOf))
}

// ReadWatch is the inverse of [Watch.Append].
func ReadWatch(r *fields.Reader) Watch {
	return Watch{key: string(r.Bytes()), exists: r.Flag(), stamp: int64(r.Number()), asOf: int64(r.Number())}
}
