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
	// promiseBatch is the maximum number of prepare messages in one call to the store.
	promiseBatch = 1024
)

// ownPromises batches the prepare messages for this node's store, as Peers does for other nodes. The zero
// value is ready to use, and it is safe for concurrent use.
type ownPromises struct {
	mu       sync.Mutex // guards the fields below
	requests []kv.PromiseRequest
	calls    []PendingCall // one for each request; zero for a release
	isBusy   bool          // a goroutine runs work
}

// add queues a request. Its reply is delivered to call.
func (q *ownPromises) add(f kv.PromiseRequest, call PendingCall) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.calls) >= maxOwnPromises {
		call.Deliver(Reply{Err: kv.ErrLocalQueueFull})
		return
	}
	q.requests = append(q.requests, f)
	q.calls = append(q.calls, call)
	if !q.isBusy {
		q.isBusy = true
		go q.work(call.sender)
	}
}

// release ends a lease. If the prepare message that takes the lease is still queued, the release
// follows it.
func (q *ownPromises) release(s *Sender, f kv.PromiseRequest) {
	q.mu.Lock()
	defer q.mu.Unlock()
	isSameBallot := func(queued kv.PromiseRequest) bool { return queued.Version.Dot == f.Version.Dot }
	if slices.ContainsFunc(q.requests, isSameBallot) {
		q.requests = append(q.requests, f)
		q.calls = append(q.calls, PendingCall{})
	} else {
		_, _ = s.Replica.HandlePromise(f) // it always succeeds
	}
}

// work passes batches to the store until the queue is empty.
func (q *ownPromises) work(s *Sender) {
	for {
		runtime.Gosched() // lets proposers that are about to prepare join the batch
		q.mu.Lock()
		n := min(len(q.calls), promiseBatch)
		requests := slices.Clone(q.requests[:n])
		calls := slices.Clone(q.calls[:n])
		q.requests = slices.Delete(q.requests, 0, n)
		q.calls = slices.Delete(q.calls, 0, n)
		q.isBusy = n > 0
		q.mu.Unlock()
		if len(calls) == 0 {
			return
		}
		for i, o := range s.Replica.PromiseAll(requests) {
			if !requests[i].Releases {
				calls[i].observePromise(o.Err)
				calls[i].Deliver(Reply{Current: o.Current, Err: o.Err})
			}
		}
	}
}
