package coordinator

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/internal/request"
	"github.com/protocol7/snakes/replication/version"
)

const (
	// maxRoundKeys is the number of keys at which a round accepts no further reads.
	maxRoundKeys = 2048
	// maxRoundWait is how long a round waits for the one before it, which may be waiting for an
	// unresponsive or distant replica.
	maxRoundWait = 5 * time.Millisecond
)

// readRound asks the replicas for the versions of many keys in one request, so that concurrent reads
// share its messages, timer and votes. It handles only the common case, in which every replica that took
// part has the record that this node has in memory. Any other key gets a read of its own, which fetches
// and repairs.
//
// A read joins only a round that has not been sent yet. The replies of an earlier round could lack a
// write that completed before the read started.
type readRound struct {
	request.Request
	keys []string

	done    chan struct{} // closed once the fields below are set
	replies []lookupReply // of each peer that took part
	receipt kv.Receipt
	err     error
	// timedOut is set if the round failed so late that its reads must not be tried again.
	timedOut bool
}

// lookupReply has the outcomes of one peer, in the order of the round's keys.
type lookupReply struct {
	peer     string
	outcomes []kv.Outcome
}

// readQueue holds the rounds of one consistency level.
type readQueue struct {
	mu   sync.Mutex                       // guards the fields below, and the keys of open
	open *readRound                       // the round that reads join, or nil
	last [replica.MaxWindow]chan struct{} // done of the recent rounds, newest first
}

// readQueueFor returns the queue for reads at level, or nil if such reads do not use rounds. A round
// needs this node's own record, and is of no use without peers.
func (c *Coordinator) readQueueFor(level quorum.Level) *readQueue {
	switch view := c.replica.Members.View(); {
	case !view.ServesOne || !view.Synced || len(view.Others) == 0:
	case level == quorum.LevelDefault:
		return &c.defaultReads
	case level == quorum.LevelQuorum:
		return &c.quorumReads
	}
	return nil
}

// Result holds what Get returns.
type Result struct {
	Record  kv.Record
	Receipt kv.Receipt
	Err     error
}

// readInRound tries to serve a read with a round. It returns false if the key needs a read of its own.
func (c *Coordinator) readInRound(ctx context.Context, key string, level quorum.Level) (_ Result, isServed bool) {
	queue := c.readQueueFor(level)
	var record kv.Record
	if queue == nil || !c.recallInto(&record, key) {
		return Result{}, false
	}
	round, position := c.joinRound(ctx, queue, level, 1, func(int) string { return key })
	switch {
	case round != nil && round.timedOut:
		return Result{Receipt: round.receipt, Err: round.errorFor(c.replica.MayBeExpired(record.Ends))}, true
	case round == nil, round.err != nil, !round.confirms(position, record.Version), c.replica.MayBeExpired(record.Ends):
		return Result{}, false
	}
	receipt := round.receipt
	receipt.Version = record.Version
	if record.Deleted || record.Version.IsZero() {
		return Result{Receipt: receipt, Err: kv.ErrNotFound}, true
	}
	return Result{Record: record, Receipt: receipt}, true
}

// recallInto reads this node's record of key from memory, and reports whether that was possible. A key
// without a record gives the zero Record.
func (c *Coordinator) recallInto(record *kv.Record, key string) (known bool) {
	var err error
	*record, known, err = c.replica.Store.Cached(key)
	return known && (err == nil || errors.Is(err, kv.ErrNotFound))
}

// joinRound adds count keys to the open round and waits for its end. first is the
// position of the first of them in the round. The round is nil if ctx is done first.
func (c *Coordinator) joinRound(
	ctx context.Context, q *readQueue, level quorum.Level, count int, keyAt func(int) string,
) (_ *readRound, first int) {
	var previous chan struct{}
	q.mu.Lock()
	isNew := q.open == nil || len(q.open.keys)+count > maxRoundKeys
	if isNew {
		if q.open == nil { // a round that follows a full one has no reason to wait
			previous = q.last[c.Window()-1]
		}
		q.open = &readRound{done: make(chan struct{})}
		copy(q.last[1:], q.last[:])
		q.last[0] = q.open.done
	}
	r := q.open
	first = len(q.open.keys)
	for i := range count {
		r.keys = append(r.keys, keyAt(i))
	}
	q.mu.Unlock()

	if isNew && ctx.Done() == nil { // ctx cannot be cancelled, so the round runs inline
		c.runReadRound(q, r, level, previous)
		return r, first
	}
	if isNew {
		c.sender.Running.Go(func() { c.runReadRound(q, r, level, previous) })
	}
	select {
	case <-r.done:
		return r, first
	case <-ctx.Done():
		return nil, 0
	}
}

// runReadRound gathers reads until the previous round has ended, and then asks the replicas.
func (c *Coordinator) runReadRound(q *readQueue, r *readRound, level quorum.Level, previous chan struct{}) {
	defer close(r.done)
	r.err = errPanicked
	awaitRound(previous)
	runtime.Gosched() // clients that are about to read join
	q.mu.Lock()
	if q.open == r {
		q.open = nil
	}
	q.mu.Unlock()

	r.Request = c.sender.NewRequest(request.OpGet, level)
	r.RequireLocal = true
	err := r.CheckStart()
	if err == nil {
		err = r.Gather(context.Background(), r)
		r.timedOut = err != nil && time.Since(r.Began) >= kv.DefaultSilence
	}
	r.receipt = r.Receipt(version.Version{})
	r.err = err
}

// awaitRound waits at most maxRoundWait until done, which may be nil, is closed.
func awaitRound(done chan struct{}) {
	if done == nil {
		return
	}
	select {
	case <-done:
		return
	default:
	}
	limit := time.NewTimer(maxRoundWait)
	defer limit.Stop()
	select {
	case <-done:
	case <-limit.C:
	}
}

// confirms reports whether all peers that took part have version v of the key at position i.
func (r *readRound) confirms(i int, v version.Version) bool {
	for _, reply := range r.replies {
		if o := &reply.outcomes[i]; o.Current.Version != v || o.Err != nil && !errors.Is(o.Err, kv.ErrNotFound) {
			return false
		}
	}
	return true
}

// errorFor returns the error of the round for one of its reads.
func (r *readRound) errorFor(mayBeExpired bool) error {
	missed, ok := errors.AsType[*kv.QuorumError](r.err)
	if !ok {
		return r.err
	}
	own := *missed
	own.JustExpired = mayBeExpired
	return &own
}

// AskLocal implements request.Query. Each read has looked up this node's record itself.
func (r *readRound) AskLocal(string) request.Reply { return request.Reply{} }

// AskCache implements request.Query.
func (r *readRound) AskCache() (got request.Reply, known bool) { return request.Reply{}, true }

// AskPeer implements request.Query.
func (r *readRound) AskPeer(_ context.Context, vote *request.Vote) { r.LookupAll(vote, r.keys) }

// HandleReply implements request.Query.
func (r *readRound) HandleReply(vote *request.Vote, got request.Reply) {
	vote.SetResult(got.Err)
	if got.Err == nil && got.Outcomes != nil {
		r.replies = append(r.replies, lookupReply{vote.ID, got.Outcomes})
	}
}

// Repair implements request.Query. A round repairs nothing.
func (r *readRound) Repair() (done bool) { return true }
