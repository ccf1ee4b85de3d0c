package request

import (
	"runtime"
	"slices"
	"sync"

	"github.com/protocol7/snakes/replication/internal/kv"
)

const (
	// maxOwnPromises is how many prepare messages may wait for this node's store, which can hang.
	maxOwnPromises = 1 << 14
	// promiseBatch is the number of prepare messages at which a call to the store accepts no more.
	promiseBatch = 1024
)

// ownPromises batches the prepare messages for this node's store, as Peers does for other nodes. The zero
// value is ready to use, and it is safe for concurrent use.
type ownPromises struct {
	mu     sync.Mutex // guards the fields below
	calls  []ownPromiseCall
	queued int  // the number of requests in calls
	isBusy bool // a goroutine runs work
}

type ownPromiseCall struct {
	requests []kv.PromiseRequest
	answer   answerFunc // nil for releases
}

// add queues prepare messages.
func (q *ownPromises) add(s *Sender, requests []kv.PromiseRequest, answer answerFunc) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.queued >= maxOwnPromises {
		answer(nil, kv.ErrQueueFull)
		return
	}
	q.calls = append(q.calls, ownPromiseCall{requests, answer})
	q.queued += len(requests)
	if !q.isBusy {
		q.isBusy = true
		go q.work(s)
	}
}

// release ends leases whose prepare messages were sent in one call. If that call is still queued, the
// releases follow it.
func (q *ownPromises) release(s *Sender, releases []kv.PromiseRequest) {
	q.mu.Lock()
	defer q.mu.Unlock()
	isSameBallot := func(queued kv.PromiseRequest) bool { return queued.Version.Dot == releases[0].Version.Dot }
	hasSameBallot := func(call ownPromiseCall) bool { return slices.ContainsFunc(call.requests, isSameBallot) }
	if slices.ContainsFunc(q.calls, hasSameBallot) {
		q.calls = append(q.calls, ownPromiseCall{requests: releases})
		q.queued += len(releases)
		return
	}
	for _, f := range releases {
		_, _ = s.Replica.HandlePromise(f) // it always succeeds
	}
}

// work passes batches to the store until the queue is empty.
func (q *ownPromises) work(s *Sender) {
	for {
		runtime.Gosched() // lets proposers that are about to prepare join the batch
		calls, requests := q.take()
		if len(calls) == 0 {
			return
		}
		outcomes := s.Replica.PromiseAll(requests)
		for _, call := range calls {
			n := len(call.requests)
			if call.answer != nil {
				call.answer(outcomes[:n:n], nil)
			}
			outcomes = outcomes[n:]
		}
	}
}

// take removes the next batch from the queue. If the queue is empty, the caller must stop working.
func (q *ownPromises) take() (calls []ownPromiseCall, requests []kv.PromiseRequest) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := 0
	for ; n < len(q.calls) && len(requests) < promiseBatch; n++ {
		requests = append(requests, q.calls[n].requests...)
	}
	calls = slices.Clone(q.calls[:n])
	q.calls = slices.Delete(q.calls, 0, n)
	q.queued -= len(requests)
	q.isBusy = n > 0
	return calls, requests
}
