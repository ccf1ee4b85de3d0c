package engine

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// While nodes compete for a database, a lane sends its queue to the owner as one batch, instead of running a round:
//
//	batch ──▶ outcomes ──▶ clients
//	  │           └──▶ handed back, or the term has ended ──▶ local round
//	  └──▶ no outcomes ──▶ end the term ──▶ mark in the head ──▶ clients
//	                             └──▶ no mark ──▶ local round
//
// The owner runs a batch only in the term that it names, and commits a mark with its writes. Once the term has
// ended, the mark therefore shows whether the batch has taken effect (A10). A lane has one batch in flight.

const (
	// maxBatchBytes is the size of the requests from which a batch takes no further transaction.
	maxBatchBytes = 512 << 10
	// MaxPortableBytes limits the result of a forwarded transaction. With maxResultBytes, it keeps a response within
	// one frame between nodes. A request may have twice that size, or a value of maxLargeValue.
	MaxPortableBytes = 256 << 10
	// handBackPause is how long a lane runs its own rounds after the owner has handed a transaction back, so that
	// few transactions run twice if that is common.
	handBackPause = 20 * time.Millisecond
)

// Portable is a transaction that another node can run. The lane calls its methods instead of Transaction.Run.
type Portable interface {
	// CanForward reports whether the transaction may be sent now. Its client needs memory for the results of a batch.
	// The lane calls it before each AppendRequest.
	CanForward() bool
	// AppendRequest appends the argument of Config.Decode to b. That must not start with a zero.
	AppendRequest(b []byte) []byte
	// SetResult receives the result of Remote.Run, and may keep it. It returns ErrWouldBlock where
	// Transaction.Run would. A pop may do so only if none of its keys exists.
	SetResult(result []byte) error
}

// forwarding is the state of a lane as a sender of batches.
type forwarding struct {
	// ownership is that of the last head that the lane has committed, confirmed or taken its owner from.
	ownership head.Ownership
	// avoidedTerm is a term that gets no batch before the next local round.
	avoidedTerm uint64
	hasYielded  bool       // the last attempt, see checkRetry
	peeked      *head.Head // the last result of peekHead, or nil
	served      int        // the waiters that the last batch has served
	resumesAt   time.Time
	serial      uint64        // of the last batch
	lastRound   time.Duration // of the last round or batch
}

// sentBatch is a batch in flight.
type sentBatch struct {
	ticket
	owner       string
	ownershipID uint64
	sentAt      time.Time
	requests    []*request
	patience    time.Duration
	counts      []int // of the transactions that were sent, for each request
	// expiresAt is when the owner can no longer start the batch, even if its clock is behind.
	expiresAt time.Time

	done chan struct{} // closed once response is set
	// response is nil if the owner may have run the batch without reporting the outcomes.
	response *batchResponse
}

// forwardRound sends requests to the owner, and waits for their outcomes. Its result is that of runRound.
func (l *lane) forwardRound(plan batchPlan) (clients int) {
	b, cancel := l.sendBatch(plan, l.forwarding.ownership)
	l.forwarding.served = 0
	l.competition.noteBatch()
	if l.awaitOwner(b) {
		cancel()
		clients = l.arrived() + l.applyResponse(b)
	} else {
		l.takeOver(b)
		time.AfterFunc(time.Until(b.resultsDue()), cancel) // clients may still wait for the response
	}
	l.queue = slices.DeleteFunc(l.queue, (*request).isDone)
	l.waiters.hasReadyKeys = !l.waiters.isEmpty() && (len(plan.polls) > 0 || l.forwarding.avoidedTerm == b.term)
	return clients
}

// sendBatch starts to send a batch to the owner in o. The caller must call cancel.
func (l *lane) sendBatch(plan batchPlan, o head.Ownership) (_ *sentBatch, cancel func()) {
	b, message := l.newBatch(plan, o)
	ctx, cancel := context.WithTimeout(context.Background(), 2*replication.RequestTimeout)
	go func() { // ends with ctx
		defer close(b.done)
		if response, err := l.cfg.Forward(ctx, o.Owner, message); err == nil {
			b.response = decodeResponse(response, b.counts)
		}
		if b.response != nil {
			b.response.receipt.N = len(l.cfg.Replica.Members.View().Indexes[0])
		}
	}()
	return b, cancel
}

// forwardAlone starts to send one request to the owner as a batch of its own, outside the lane. The channel receives
// the response, which is empty after an error.
func (c *config) forwardAlone(owner string, t ticket, request []byte, timeout time.Duration) <-chan []byte {
	body := fields.Append(fields.AppendFlags(nil, true, false), request)
	message := encodeBatch(t, nil, []int{1}, body)
	responses := make(chan []byte, 1)
	go func() { // ends with its timeout
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		response, _ := c.Forward(ctx, owner, message) // each caller can continue without a response
		responses <- response
	}()
	return responses
}

// newBatch returns a batch of the first requests of plan, and its message.
func (l *lane) newBatch(plan batchPlan, o head.Ownership) (*sentBatch, []byte) {
	f := &l.forwarding
	f.serial++
	b := &sentBatch{owner: o.Owner, ownershipID: o.ID, sentAt: time.Now(), done: make(chan struct{})}
	b.patience = min(max(minPatience, roundsOfPatience*f.lastRound), maxPatience)
	b.ticket = ticket{number: l.number, term: o.Term, origin: l.cfg.Replica.Origin(), serial: f.serial}
	now, _ := l.cfg.Replica.ClusterTime() // read first, so that a pause cannot extend the deadline
	timeLeft := replication.RequestTimeout
	var body, payload []byte
	maxBytes := maxBatchBytes
	for _, r := range plan.requests {
		count := 0
		for _, t := range r.transactions {
			if len(body) >= maxBytes || count > 0 && !t.Portable.CanForward() {
				break
			}
			t.awaitRecord = nil // an earlier round may have failed after the transaction has run
			payload = payload[:0]
			if r.waiter != nil {
				payload = l.waiters.appendPoll(payload, r, plan.polls)
			}
			payload = t.Portable.AppendRequest(payload)
			if isLargeRequest(payload) {
				maxBytes = l.limits.largeBatchBytes()
			}
			body = fields.Append(fields.AppendFlags(body, count == 0, t.hasWaited), payload)
			count++
		}
		if count == 0 {
			break
		}
		b.requests = append(b.requests, r)
		b.counts = append(b.counts, count)
		if r.waiter == nil { // a waiter has just checked that its client is connected
			timeLeft = min(timeLeft, replication.TimeLeft(r.ctx))
		}
	}
	b.deadline = now.Add(timeLeft).UnixMilli()
	b.expiresAt = time.Now().Add(timeLeft - minTimeLeft + version.MaxAhead)
	return b, encodeBatch(b.ticket, slices.Collect(maps.Keys(l.releases.ids)), b.counts, body)
}

// applyResponse returns the outcomes from the owner to the clients, and returns the number of those.
func (l *lane) applyResponse(b *sentBatch) (clients int) {
	f := &l.forwarding
	response := b.response
	if !response.hasRun {
		f.avoidedTerm = b.term
		return 0
	}
	l.releases.adopt(true, true) // the owner commits them
	l.competition.noteResponse(response.isShared)
	if l.competition.mayReplace() && l.isFar(response.distance) {
		l.competition.unfitTerm = b.term
		f.avoidedTerm = b.term
	}
	if slices.ContainsFunc(response.outcomes, func(o outcome) bool { return o.isHandedBack }) {
		f.avoidedTerm = b.term
		f.resumesAt = time.Now().Add(handBackPause)
	}
	l.replied = b.shareReceipts(l.cfg)
	return l.applyOutcomes(b, response.outcomes, response.receipt)
}

// applyOutcomes completes the requests that have made progress, and returns their number. The others stay queued.
func (l *lane) applyOutcomes(b *sentBatch, outcomes []outcome, receipt receipt) (clients int) {
	l.allowances.beginPass(time.Now(), l.committed.Settings)
	defer l.allowances.save()
	for i, o := range outcomes {
		r := b.requests[i]
		switch {
		case len(o.results) == 0 && o.delay == 0:
			continue
		case r.waiter == nil && o.lacksResults():
			for j, result := range o.results {
				l.addAllowance(r.transactions[j], result)
			}
			r.awaitResults = func() { b.setLateResults(l.cfg.Coordinator, i, o, receipt) }
		case r.waiter == nil:
			for j, result := range o.results {
				l.applyResult(r.transactions[j], result, receipt)
			}
		case len(o.results) == 0: // a postponed waiter would lose its place
			l.forwarding.avoidedTerm = b.term
			continue
		case !l.applyPoll(r, o.results[0], receipt):
			l.queue = slices.DeleteFunc(l.queue, func(queued *request) bool { return queued == r })
			continue
		}
		r.finished = len(o.results)
		r.delay = o.delay
		if o.delay > 0 && r.finished < len(r.transactions) {
			r.transactions[r.finished].hasWaited = true
		}
		l.transactions.Add(uint64(r.finished))
		l.forwarded.Add(uint64(r.finished))
		l.complete(r, nil)
		clients++
	}
	return clients
}

func (l *lane) applyResult(t *Transaction, r result, receipt receipt) {
	t.setResult(r, receipt)
	l.addAllowance(t, r)
}

func (t *Transaction) setResult(r result, receipt receipt) {
	t.Stamp = r.stamp
	t.Receipt = receipt
	t.Err = store.ErrContended
	if len(r.encoded) > 0 {
		t.Err = t.Portable.SetResult(r.encoded)
	}
	if t.Err != nil && t.Err != ErrWouldBlock {
		t.Err = store.ErrContended
		if t.Stamp != 0 && !t.ReadOnly {
			t.Err = unknownOutcome(nil)
		}
	}
}

func (l *lane) addAllowance(t *Transaction, r result) {
	if r.allowance > 0 && t.Policy != nil {
		scope, _ := t.Policy.Scope()
		l.allowances.add(scope, r.allowance)
	}
}
