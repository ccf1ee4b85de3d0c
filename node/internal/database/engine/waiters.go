package engine

import (
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// A node serves its waiters in the round that pushes an element, so the waiters of other nodes would never get
// one. A node whose waiters have missed an element therefore claims the next turn in the head.
const (
	// starvationTime is how long a waiter must have waited for its node to claim a turn.
	starvationTime = 100 * time.Millisecond
	// turnTime is how long other nodes leave an element to that node.
	turnTime = 250 * time.Millisecond
)

// waiter describes a request that may block.
type waiter struct {
	keys  []string // distinct
	since time.Time
	// serial orders the waiters of a lane.
	serial uint64
	// stamp and floor are those of the database when the owner last found nothing for the waiter. stamp starts at -1.
	stamp, floor int64
}

// waitQueue holds the waiters of one key, oldest first.
type waitQueue struct {
	requests []*request
	// stamp is that of the key when the waiters last found nothing, or -1. floor is that of the database then.
	stamp, floor int64
	// deferredAt is when the lane started to leave an element to another node, or zero.
	deferredAt time.Time
}

// waiters holds the requests of a lane that may block. Only the lane's goroutine uses it, except for count.
type waiters struct {
	count  atomic.Int64
	queues map[string]*waitQueue
	serial uint64 // of the last waiter
	// lookup returns this node's record of a key.
	lookup func(key string) (replication.Meta, error)
	// hasReadyKeys is set if a key with waiters may have changed. checkedHead is the version of the local head
	// at the last check.
	hasReadyKeys bool
	checkedHead  version.Version
}

func newWaiters(lookup func(key string) (replication.Meta, error)) *waiters {
	return &waiters{queues: make(map[string]*waitQueue), lookup: lookup}
}

func (w *waiters) isEmpty() bool { return len(w.queues) == 0 }

// add queues a request on its keys, if it may block. The caller has counted it.
func (w *waiters) add(r *request) {
	if r.waiter == nil {
		return
	}
	w.serial++
	r.waiter.serial = w.serial
	for _, key := range r.waiter.keys {
		if w.queues[key] == nil {
			w.queues[key] = &waitQueue{stamp: -1}
		}
		w.queues[key].requests = append(w.queues[key].requests, r)
	}
}

func (w *waiters) remove(r *request) {
	if r.waiter == nil {
		return
	}
	w.count.Add(-1)
	for _, key := range r.waiter.keys {
		q := w.queues[key]
		at := slices.Index(q.requests, r)
		q.requests = slices.Delete(q.requests, at, at+1)
		if len(q.requests) == 0 {
			delete(w.queues, key)
		}
	}
}

// all returns each request once for each of its keys.
func (w *waiters) all() (requests []*request) {
	for _, q := range w.queues {
		requests = append(requests, q.requests...)
	}
	return requests
}

// changedKeys returns the keys that have changed since their waiters last ran, according to h and the local
// records.
func (w *waiters) changedKeys(h *head.Head) (keys []string) {
	for key, q := range w.queues {
		if stamp, _ := w.localState(h, key); stamp > q.stamp || h.Floor > q.floor {
			keys = append(keys, key)
		}
	}
	return keys
}

// localState returns the stamp of a key and whether it has a value, according to h and the local record.
func (w *waiters) localState(h *head.Head, key string) (stamp int64, exists bool) {
	if e := h.Entries[key]; e != nil {
		return e.Stamp, !e.IsDeleted
	}
	if meta, _ := w.lookup(key); meta.Version.IsWriteBack() { // zero without a readable record
		return meta.Version.Wall, h.IsVisible(meta)
	}
	return 0, false
}

// waiterHost is what the waiters need from a round. An error ends the pass.
type waiterHost interface {
	// runWaiter runs the transaction of a request, which is finished unless that returns ErrWouldBlock.
	runWaiter(*request) error
	// peek returns the current state of a key.
	peek(key string) (*item, error)
	// hasFullHead reports whether the next head has no room for further writes.
	hasFullHead() bool
}

// waiterPass gives the waiters their turns during one pass. It changes nothing in the lane until adopt.
type waiterPass struct {
	queues map[string]*waitQueue
	host   waiterHost
	next   *head.Head

	ready []string // the keys whose waiters are still to be served
	// examined holds what the pass has found out about keys. served holds the waiters that have their result, and
	// blocked those that have found nothing.
	examined map[string]examination
	served   map[*request]bool
	blocked  []*Transaction
	// hasClaimed is set if next has a new claim, and must therefore be committed.
	hasClaimed bool
}

// examination is the state of a key after its waiters have had their turn.
type examination struct {
	stamp, floor int64
	isDeferred   bool
}

// beginPass starts a pass that builds next on base. isNewHead is set if the last round has ended with another head.
func (w *waiters) beginPass(host waiterHost, base, next *head.Head, isNewHead bool) waiterPass {
	p := waiterPass{queues: w.queues, host: host, next: next}
	if w.hasReadyKeys || isNewHead {
		p.ready = w.changedKeys(base)
	}
	return p
}

// adopt records what the pass of a round that has succeeded has found out.
func (w *waiters) adopt(p *waiterPass) {
	for _, t := range p.blocked {
		t.HasBlocked = true
	}
	for key, e := range p.examined {
		switch q := w.queues[key]; {
		case !e.isDeferred:
			q.stamp = e.stamp
			q.floor = e.floor
			q.deferredAt = time.Time{}
		case q.deferredAt.IsZero():
			q.deferredAt = time.Now()
		}
	}
	w.hasReadyKeys = len(p.ready) > 0
}

func (p *waiterPass) hasServed() bool { return len(p.served) > 0 }

// noteWrite makes a key ready if it has waiters.
func (p *waiterPass) noteWrite(key string) {
	if p.queues[key] != nil {
		p.ready = append(p.ready, key)
	}
}

// noteFlush makes all keys with waiters ready.
func (p *waiterPass) noteFlush() { p.ready = slices.AppendSeq(p.ready, maps.Keys(p.queues)) }

// runNew gives a waiter its first turn, unless it would overtake older ones that are deferred.
func (p *waiterPass) runNew(w *request) error {
	isDeferred := func(key string) bool {
		if e, isExamined := p.examined[key]; isExamined {
			return e.isDeferred
		}
		return !p.queues[key].deferredAt.IsZero()
	}
	if w.transactions[0].ReadOnly || !slices.ContainsFunc(w.waiter.keys, isDeferred) {
		if err := p.run(w); err != nil {
			return err
		}
	}
	for _, key := range w.waiter.keys {
		if p.queues[key].stamp < 0 && !p.served[w] {
			p.ready = append(p.ready, key)
		}
	}
	return p.serve()
}

func (p *waiterPass) run(w *request) error {
	if p.served[w] {
		return nil
	}
	if err := p.host.runWaiter(w); err != nil {
		return err
	}
	if t := w.transactions[0]; t.Err == ErrWouldBlock {
		p.blocked = append(p.blocked, t)
		return nil
	}
	if p.served == nil {
		p.served = make(map[*request]bool)
	}
	p.served[w] = true
	return nil
}

// serve runs the waiters of the keys that are ready. They may make further keys ready.
func (p *waiterPass) serve() error {
	for len(p.ready) > 0 && p.next.State == head.Ready && !p.host.hasFullHead() {
		key := p.ready[0]
		p.ready = p.ready[1:]
		if err := p.serveKey(key); err != nil {
			return err
		}
	}
	return nil
}

func (p *waiterPass) serveKey(key string) error {
	it, err := p.host.peek(key)
	if err != nil {
		return err
	}
	q := p.queues[key]
	hadTurn := p.next.Turns[key] == p.next.Writer
	isDeferred := it.Exists && p.takeTurn(key, q)
	var exhausted []string // the groups in which a waiter has found nothing
	for _, w := range q.requests {
		t := w.transactions[0]
		if !it.Exists && t.Group == "" || isDeferred && !t.ReadOnly || slices.Contains(exhausted, t.Group) {
			continue
		}
		if p.host.hasFullHead() {
			p.ready = append(p.ready, key)
			return nil
		}
		if err := p.run(w); err != nil {
			return err
		}
		if t.Group != "" && !p.served[w] {
			exhausted = append(exhausted, t.Group)
		}
	}
	if oldest := q.requests[0]; !isDeferred && !p.served[oldest] && (!it.Exists || oldest.transactions[0].Group != "") {
		p.claimTurn(it, q, hadTurn)
	}
	p.ready = slices.DeleteFunc(p.ready, func(other string) bool { return other == key })
	if p.examined == nil {
		p.examined = make(map[string]examination)
	}
	p.examined[key] = examination{it.stamp, p.next.Floor, isDeferred}
	return nil
}

// takeTurn ends the claim on an existing key, or reports that its elements are left to another node for now.
func (p *waiterPass) takeTurn(key string, q *waitQueue) (isDeferred bool) {
	claimant := p.next.Turns[key]
	if claimant != 0 && claimant != p.next.Writer && (q.deferredAt.IsZero() || time.Since(q.deferredAt) < turnTime) {
		return true
	}
	delete(p.next.Turns, key)
	return false
}

// claimTurn claims a key that has nothing for its oldest waiter, if another node has changed it. A stream also
// changes without new entries, so a node that had the turn keeps it.
func (p *waiterPass) claimTurn(it *item, q *waitQueue, hadTurn bool) {
	oldest := q.requests[0]
	hasMissed := !it.isDirty && q.stamp >= 0 && it.stamp > q.stamp && !oldest.transactions[0].ReadOnly
	if p.next.Turns[it.key] != 0 || !hadTurn && !hasMissed || time.Since(oldest.waiter.since) < starvationTime {
		return
	}
	p.next.SetTurn(it.key, p.next.Writer)
	p.hasClaimed = p.hasClaimed || !hadTurn
}
