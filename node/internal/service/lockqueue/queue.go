package lockqueue

import (
	"container/list"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/node/internal/service/lockstate"
)

// Replica is the node's copy of the data. Package replication/internal/replica implements it and documents its
// methods.
type Replica interface {
	NotifyKey(key string, changed chan struct{}) (stop func())
	CheckCurrent() error
}

// Queues holds the waiting requests of a node. It is safe for concurrent use.
type Queues struct {
	replica Replica
	*queueSet
}

// queueSet is the part of Queues that timers refer to. It must not refer to the node, because the
// runtime can keep a stopped timer until it would have fired.
type queueSet struct {
	mu       sync.Mutex // guards the fields below and all fields of the queues
	byKey    map[string]*queue
	idle     list.List // the queues without requests, least recently used first
	isClosed bool
}

// queue is the state of one lock.
type queue struct {
	key      string
	requests int       // in progress, including those without a wait
	waiters  []*waiter // in order of arrival
	seen     lockstate.Observation
	// holder is the last holder that the present waiters have seen, or nil.
	holder *lockstate.Holder
	// While the queue has no requests, idle is its entry in Queues.idle, and linger removes it.
	idle   *list.Element
	linger *time.Timer
}

// New returns empty queues.
func New(replica Replica) *Queues {
	return &Queues{replica: replica, queueSet: &queueSet{byKey: make(map[string]*queue)}}
}

// Cancel stops the requests that wait for key with the given holder ID. A proxy may keep such a request
// open after its client has left.
func (qs *Queues) Cancel(key, id string) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if q := qs.byKey[key]; q != nil {
		for _, w := range q.waiters {
			if w.Claim.Client.ID == id {
				w.isCancelled.Store(true)
				w.signal()
			}
		}
	}
}

// enter adds w to the queue of its key. A request without a wait only shares the queue's observation.
// The caller must call leave and then release.
func (qs *Queues) enter(w *waiter) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := qs.retain(w.Key)
	w.queue = q
	if w.isOverdue() {
		return
	}
	at := len(q.waiters)
	for at > 0 && w.Claim.Client.Since.Before(q.waiters[at-1].Claim.Client.Since) {
		at--
	}
	q.waiters = slices.Insert(q.waiters, at, w)
}

// leave removes w from its queue, and reports whether it was the last waiter.
func (qs *Queues) leave(w *waiter) (wasLast bool) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := w.queue
	at := slices.Index(q.waiters, w)
	if at < 0 {
		return false
	}
	q.waiters = slices.Delete(q.waiters, at, at+1)
	if len(q.waiters) > 0 {
		q.waiters[0].signal()
	} else {
		q.holder = nil
	}
	return len(q.waiters) == 0
}

// position returns the claim of w at its present place, and the fields seen and holder of its queue.
func (qs *Queues) position(w *waiter) (lockstate.Claim, lockstate.Observation, *lockstate.Holder) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	claim := w.Claim
	others := w.queue.waiters
	claim.IsFirst = len(others) > 0 && others[0] == w
	if claim.IsFirst {
		others = others[1:]
	}
	if len(others) > 0 {
		claim.Next = &others[0].Claim.Client
	}
	return claim, w.queue.seen, w.queue.holder
}

// observe records a committed state. It wakes the waiters that turn out to hold the lock, and all that
// have yet to report a holder to their clients.
func (qs *Queues) observe(q *queue, s lockstate.State) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q.seen = q.seen.After(s)
	if s.Holder == nil || len(q.waiters) == 0 {
		return
	}
	for _, w := range q.waiters {
		if q.holder == nil || w.Claim.Client.ID == s.Holder.ID {
			w.signal()
		}
	}
	q.holder = s.Holder
}
