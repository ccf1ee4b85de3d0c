package engine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// This file is the owner's side of forwarding.

const (
	// maxResultBytes is the size of the results from which the owner starts no further transaction of a batch.
	maxResultBytes = 512 << 10
	// Each commit repeats the marks. One keeps results of up to maxMarkedResult each, and maxMarkedBytes in total.
	// Vital results have that total for themselves, and the one that exceeds it ends its batch.
	maxMarkedResult = 2 << 10
	maxMarkedBytes  = 16 << 10
)

var errResultTooLarge = errors.New("the result is too large to be returned to another node")

// Remote is a transaction that another node has forwarded.
type Remote struct {
	// Run is like Transaction.Run, and returns the argument of Portable.SetResult, which must not be empty. After an
	// error, the transaction is handed back and runs on its own node.
	Run      func(tx *Tx) (result []byte, err error)
	ReadOnly bool
	Keys     KeySource
	Policy   Policy
	// IsVital, unless nil, reports whether the last result is the only copy of some data, such as a popped job. The
	// mark then keeps it, so that it survives a crash of the owner.
	IsVital func() bool

	writesThrough bool
}

// receivedBatch is the batch of another node. It is one request in the queue of the owner, and runs in one round.
type receivedBatch struct {
	ticket
	// stages has the transactions of each forwarded request.
	stages [][]*remoteTransaction

	// The last pass sets these fields. isRepeated is set if the head has a mark for the batch.
	response   batchResponse
	isRepeated bool
}

type remoteTransaction struct {
	Transaction
	result  []byte
	isVital bool
}

// HandleForwarded runs the batch in a message that another node has passed to Config.Forward, and returns the
// response. It fails only if the message is invalid.
func (e *Engine) HandleForwarded(message []byte) ([]byte, error) {
	ctx := replication.EnsureDeadline(context.Background())
	t, released, stages, err := decodeBatch(message)
	if err != nil {
		return nil, err
	}
	if t.deadline == listingDeadline {
		return e.listForPeer(t.number, stages[0][0].request)
	}
	if t.deadline == receiptsDeadline {
		return e.awaitReceipts(t), nil
	}
	view := e.cfg.Replica.Members.View()
	timeLeft := t.timeLeft(e.cfg.Replica)
	if timeLeft < minTimeLeft || !view.Synced || !e.store.HasHead(t.number) {
		return nil, nil // the sender ends the term
	}
	release, isAdmitted := e.limits.admitBatch(stages, int64(len(message)))
	if !isAdmitted {
		return new(batchResponse).encode(), nil
	}
	defer release()
	b := &receivedBatch{ticket: t}
	r := &request{ctx: replication.LimitDeadline(ctx, timeLeft), batch: b}
	for _, sent := range stages {
		stage := make([]*remoteTransaction, len(sent))
		for i := range sent {
			stage[i] = e.newRemote(t, sent[i])
			r.transactions = append(r.transactions, &stage[i].Transaction)
		}
		b.stages = append(b.stages, stage)
	}
	for _, id := range released {
		e.Release(t.number, id)
	}
	l := e.lane(t.number)
	if l.isCold() {
		e.loadBatch(r)
	}
	l.submit(r)
	<-r.done
	switch {
	case r.isTurnedAway:
		b.response = batchResponse{}
	case r.err != nil || b.isRepeated:
		return nil, nil
	default:
		e.offerReceipts(b)
	}
	b.response.distance = e.cfg.Distance(view.Self)
	return b.response.encode(), nil
}

// timeLeft returns the time until the deadline of a batch, or 0 if the cluster time is unknown.
func (t ticket) timeLeft(replica *replication.Replica) time.Duration {
	now, hasTime := replica.ClusterTime()
	if !hasTime {
		return 0
	}
	return time.UnixMilli(t.deadline).Sub(now)
}

func (e *Engine) newRemote(batch ticket, sent sentTransaction) *remoteTransaction {
	remote, err := e.decodeRequest(batch, sent.request)
	t := new(remoteTransaction)
	t.Transaction = Transaction{ReadOnly: remote.ReadOnly, Policy: remote.Policy, hasWaited: sent.hasWaited}
	t.Keys = remote.Keys
	t.isRemote = true
	t.writesThrough = remote.writesThrough
	t.Run = func(tx *Tx) (runErr error) {
		t.earned = 0
		if err != nil {
			return err
		}
		t.result, runErr = remote.Run(tx)
		t.isVital = remote.IsVital != nil && remote.IsVital()
		if runErr == nil && (len(t.result) > MaxPortableBytes || t.isVital && len(t.result) > maxMarkedBytes) {
			return errResultTooLarge
		}
		return runErr
	}
	return t
}

// runBatch is runRequest for the batch of another node.
func (r *round) runBatch(q *request) error {
	b := q.batch
	o := &r.pass.next.Ownership
	b.response = batchResponse{}
	b.isRepeated = o.MarkOf(b.origin).Serial >= b.serial
	r.pass.progress = append(r.pass.progress, progress{request: q})
	if b.isRepeated || o.Term != b.term || o.Owner != r.cfg.Replica.Members.View().Self {
		return nil
	}
	// The round may have been delayed. The sender may then have reported a failure, and the base may
	// already contain the next write of its client.
	if b.timeLeft(r.cfg.Replica) < minTimeLeft {
		return nil
	}
	outcomes, err := r.runStages(b.stages)
	if err != nil {
		return err
	}
	b.response = batchResponse{hasRun: true, isShared: r.competition.noteSource(b.origin), outcomes: outcomes}
	o.Stamp = r.pass.next.Stamp
	if marked := outcomesToMark(outcomes); marked != nil {
		o.SetMark(head.Mark{Origin: b.origin, Serial: b.serial, Stamp: o.Stamp, Results: appendOutcomes(nil, marked)})
	}
	return nil
}

// runStages runs as many transactions as the pass has room for, and returns an outcome for each stage.
func (r *round) runStages(stages [][]*remoteTransaction) ([]outcome, error) {
	outcomes := make([]outcome, len(stages))
	bytes := 0
	vitalBytes := 0
	isFirst := true
	for i, stage := range stages {
		o := &outcomes[i]
		for _, t := range stage {
			if !isFirst && (bytes >= maxResultBytes || vitalBytes >= maxMarkedBytes || !r.hasRoomFor(&t.Transaction)) {
				return outcomes, nil
			}
			isFirst = false
			if r.pass.isStalled && !t.ReadOnly {
				o.delay = pinPause
				break
			}
			if err := r.runTransaction(&t.Transaction); err != nil {
				return nil, err
			}
			// A miss is handed back if the wait may outlast the deadline, which only its own node can renew.
			if isMiss(t.Err) && replication.TimeLeft(r.ctx) > 2*minTimeLeft && !t.needsPreload(r.cfg.Replica.Store) {
				break
			}
			if t.Err != nil {
				delay, isPostponed := t.Err.(postponement)
				o.delay = time.Duration(delay)
				o.isHandedBack = !isPostponed
				break
			}
			o.results = append(o.results, result{
				stamp: t.Stamp, allowance: t.earned, encoded: t.result, isVital: t.isVital,
			})
			if t.isVital {
				vitalBytes += len(t.result)
			}
			bytes += len(t.result) + resultOverhead
			if err := r.pass.serving.serve(); err != nil {
				return nil, err
			}
		}
	}
	return outcomes, nil
}

// outcomesToMark returns the outcomes that the sender needs if the response is lost, or nil if the batch has not
// written. A request that has only read simply runs again.
func outcomesToMark(outcomes []outcome) (marked []outcome) {
	room := maxMarkedBytes
	for i, o := range outcomes {
		if !slices.ContainsFunc(o.results, func(r result) bool { return r.stamp != 0 }) {
			continue
		}
		if marked == nil {
			marked = make([]outcome, len(outcomes))
		}
		marked[i].results = slices.Clone(o.results)
		for j, r := range o.results {
			switch {
			case r.isVital:
			case len(r.encoded) > min(room, maxMarkedResult):
				marked[i].results[j].encoded = nil
			default:
				room -= len(r.encoded)
			}
		}
	}
	return marked
}
