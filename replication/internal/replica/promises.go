package replica

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/version"
)

// Coordinators that propose concurrently for one key can livelock, like duelling proposers in
// Paxos: each Prepare invalidates the promise that the other proposer needs. Leases make them take
// turns. Safety does not depend on leases. A failed lease only costs time or leaves an outcome
// unknown.
//
//   - A coordinator has at most one proposal per key in flight; see wait.KeyMutex.
//   - A replica that makes a promise also leases the key to that coordinator. It rejects other
//     coordinators until the lease expires or is released, which happens when a majority has the
//     record or no record will follow.
//   - A rejected coordinator queues at the key's arbiter, a member that all coordinators choose
//     alike. It contacts the other members once the arbiter has granted it the lease. A coordinator
//     that the arbiter has rejected joins the queue even if the other members have given it a
//     majority.

const (
	// LeaseTime is the minimum duration of a lease, and its duration on a fast disk and a short link.
	// It is longer than a round takes under load. When a coordinator dies, the others wait until its
	// lease expires.
	LeaseTime = 250 * time.Millisecond
	// writesPerLease is the duration of a lease on a slow disk, as a multiple of the write latency.
	// A contended round waits for three syncs in a row, and each message can queue behind another
	// batch.
	writesPerLease = 8
	// tripsPerLease is how many round trips a lease lasts longer. After the arbiter's promise, a contended round
	// takes one each to collect the other promises, to fetch the current value, and to deliver the record.
	tripsPerLease = 3
	// maxLeaseTime leaves a proposer that waits for a dead coordinator enough time for its own
	// round.
	maxLeaseTime = 2 * time.Second
	// largeLeaseTime is the duration of a lease on a key whose large record was recently rejected. A busy
	// machine can need that long to build and send such a record, so the retry would be overtaken too.
	largeLeaseTime = time.Second
	// commitTime is how long a lease lasts after the promised record has arrived. It gives the
	// coordinator time to report that a majority has the record.
	commitTime = 20 * time.Millisecond
	// queueTime is how long a coordinator keeps its place in the queue without retrying, on a short link.
	queueTime = 25 * time.Millisecond
)

// leases tracks which coordinator holds the lease on each key.
type leases struct {
	transfers    *kv.Transfers
	writeLatency atomic.Int64 // moving average of this node's store, in nanoseconds
	distances    atomic.Pointer[Distances]

	nonEmpty atomic.Bool // whether byKey is non-empty, so that plain writes need no lock
	mu       sync.Mutex  // guards the fields below
	byKey    map[string]*lease
	swept    time.Time // when expired leases were last removed
	// largeUntil holds, for each key, the time until which largeLeaseTime applies.
	largeUntil map[string]time.Time
}

type lease struct {
	promised   version.Version // the ballot of the lease holder; zero if there is none
	expires    time.Time
	hasArrived bool // the promised record is here
	queue      []waiter
}

// waiter is a coordinator that waits for a lease.
type waiter struct {
	origin  uint64
	askedAt time.Time
}

// observeWrite adds a sample to the write latency. Capping the sample limits leases to
// maxLeaseTime. Concurrent samples may overwrite each other, which does not matter for an estimate.
func (l *leases) observeWrite(took time.Duration) {
	old := l.writeLatency.Load()
	l.writeLatency.Store(old + (int64(min(took, maxLeaseTime/writesPerLease))-old)/4)
}

// observePromises extends the leases of promises whose sync was slower than the estimate, and raises the
// estimate immediately. The first round on a disk that has suddenly slowed down would otherwise lose its
// lease. Fast promises are no sample, because most of them need no sync.
func (l *leases) observePromises(requests []kv.PromiseRequest, took time.Duration) {
	took = min(took, maxLeaseTime/writesPerLease)
	if writesPerLease*took <= l.diskTime() {
		return
	}
	l.writeLatency.Store(int64(took))
	for _, f := range requests {
		l.update(f.Key, f.Version.Origin, func(k *lease) { k.expires = time.Now().Add(l.duration(k.promised.Origin)) })
	}
}

// observeRejections lengthens the leases of each key whose large record has been rejected by a promise,
// for as long as its coordinator may retry.
func (l *leases) observeRejections(records []kv.Record, outcomes []kv.Outcome) {
	for i := range records {
		if len(records[i].Value) < kv.LargeMessage || !errors.Is(outcomes[i].Err, kv.ErrFenced) {
			continue
		}
		now := time.Now()
		l.mu.Lock()
		maps.DeleteFunc(l.largeUntil, func(_ string, until time.Time) bool { return !now.Before(until) })
		l.largeUntil[records[i].Key] = now.Add(kv.RequestTimeout)
		l.mu.Unlock()
	}
}

// Distances has the round trips that lengthen leases.
type Distances struct {
	// Majority is the round trip in which this node reaches a majority.
	Majority time.Duration
	// ByOrigin has the round trip to the process of each peer.
	ByOrigin map[uint64]time.Duration
}

// SetDistances applies d to new leases. d must not be modified afterwards.
func (r *Replica) SetDistances(d Distances) { r.leases.distances.Store(&d) }

// diskTime returns how long a new lease lasts on a short link.
func (l *leases) diskTime() time.Duration {
	return max(LeaseTime, writesPerLease*time.Duration(l.writeLatency.Load()))
}

// duration returns how long a new lease of the coordinator with the given origin lasts. If a lease
// expired during its round, another proposer could overtake that round, and the outcome of its
// updates would be unknown.
func (l *leases) duration(origin uint64) time.Duration {
	return min(l.diskTime()+tripsPerLease*l.roundTrip(origin), maxLeaseTime)
}

// placeTime returns how long a coordinator keeps its place in the queue for key without retrying. A distant one loses
// its place for a head, because all clients of the database would wait for it, and it can forward to the owner instead.
func (l *leases) placeTime(key string, origin uint64) time.Duration {
	if kv.IsHeadKey(key) {
		return queueTime
	}
	return queueTime + l.roundTrip(origin)*3/2
}

// roundTrip returns how long a phase of the coordinator with the given origin takes at least, or 0 if that is unknown.
func (l *leases) roundTrip(origin uint64) time.Duration {
	d := l.distances.Load()
	if d == nil {
		return 0
	}
	return max(d.Majority, d.ByOrigin[origin]) // a near coordinator is as far from a majority as this node
}

// isHeld reports whether the lease k on key applies. It outlasts its expiry time if the promised record may be large
// and is still missing, but leaves the others time for their rounds. The caller holds l.mu.
func (l *leases) isHeld(key string, k *lease, now time.Time) bool {
	if k.promised.IsZero() {
		return false
	}
	if now.Before(k.expires) || k.hasArrived {
		return now.Before(k.expires)
	}
	age := now.Sub(k.expires) + l.duration(k.promised.Origin)
	return age < largeLeaseTime && now.Before(l.largeUntil[key]) ||
		age < maxLeaseTime && l.transfers.IsReceivingFrom(k.promised.Origin)
}

// acquire grants the lease on a key to the coordinator that requests a promise, if the lease is
// free and no other coordinator is first in the queue. It reports whether the coordinator holds the
// lease.
func (l *leases) acquire(f kv.PromiseRequest) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	origin := f.Version.Origin
	k := l.byKey[f.Key]
	if k == nil {
		// Remove the leases that dead coordinators have left behind.
		if len(l.byKey) >= 1<<10 && now.Sub(l.swept) >= LeaseTime {
			l.swept = now
			maps.DeleteFunc(l.byKey, func(_ string, k *lease) bool { return !now.Before(k.expires) })
		}
		k = new(lease)
		l.byKey[f.Key] = k
		l.nonEmpty.Store(true)
	}
	k.queue = slices.DeleteFunc(k.queue, func(w waiter) bool {
		return w.origin != origin && now.Sub(w.askedAt) > l.placeTime(f.Key, w.origin)
	})
	i := slices.IndexFunc(k.queue, func(w waiter) bool { return w.origin == origin })
	isLeased := l.isHeld(f.Key, k, now)
	switch {
	case isLeased && k.promised.Origin == origin && f.Version.Compare(k.promised) <= 0:
		// The request was overtaken or duplicated. The store would reject it, which would release
		// the lease of the current round.
	case isLeased && k.promised.Origin == origin && k.hasArrived && !f.Queues && len(k.queue) > 0:
		// The holder's next update has overtaken its release. Renewing the lease would starve the queue.
	case isLeased && k.promised.Origin == origin: // the holder's next round renews the lease
		k.promised = f.Version
		k.hasArrived = false
		k.expires = now.Add(l.duration(origin))
		return true
	case !isLeased && (i == 0 || len(k.queue) == 0):
		k.promised = f.Version
		k.hasArrived = false
		k.expires = now.Add(l.duration(origin))
		k.queue = k.queue[min(1, len(k.queue)):]
		return true
	case i >= 0:
		k.queue[i].askedAt = now
	case f.Queues:
		k.queue = append(k.queue, waiter{origin, now})
	}
	return false
}

// shorten makes a lease expire soon, because the promised record has arrived. The lease does not
// end immediately. If the next coordinator proceeded before a majority had this record, the other
// replicas could receive the next record first, and no node could tell afterwards that this one
// existed.
func (l *leases) shorten(key string, v version.Version) {
	l.update(key, v.Origin, func(k *lease) {
		if k.promised.Dot == v.Dot { // a plain write through the same coordinator must not shorten it
			k.expires = time.Now().Add(commitTime)
			k.hasArrived = true
		}
	})
}

// release ends the lease of the coordinator that was promised v or a lower ballot. It is called
// when a majority has the record or no record will follow.
func (l *leases) release(key string, v version.Version) {
	l.update(key, v.Origin, func(k *lease) {
		if v.Compare(k.promised) < 0 {
			return
		}
		k.promised = version.Version{}
		if len(k.queue) == 0 {
			delete(l.byKey, key)
			l.nonEmpty.Store(len(l.byKey) > 0)
		}
	})
}

// update calls change if the coordinator with the given origin has the lease on key.
func (l *leases) update(key string, origin uint64, change func(*lease)) {
	if !l.nonEmpty.Load() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if k := l.byKey[key]; k != nil && k.promised.Origin == origin {
		change(k)
	}
}

// HandlePromise handles the Prepare message of Paxos. It promises to accept no record of the key
// below f.Version, and returns the metadata of the current record; see Store.PromiseAll.
//
// A coordinator that cannot get the lease on the key receives a *FencedError, as if there were a
// higher promise. ErrNotReady means that this node is not synced and may have lost records or
// promises. A frozen replica makes no promises either. A request that releases a lease always
// succeeds.
func (r *Replica) HandlePromise(f kv.PromiseRequest) (kv.Meta, error) {
	if f.Releases {
		r.leases.release(f.Key, f.Version)
		return kv.Meta{}, nil
	}
	o := r.PromiseAll([]kv.PromiseRequest{f})[0]
	return o.Current, o.Err
}

// HandlePromises serves PromiseAll to other nodes. For a key without a record, the outcome is
// ErrNotFound even though the promise was made.
func (r *Replica) HandlePromises(requests []kv.PromiseRequest) []kv.Outcome {
	outcomes := r.PromiseAll(requests)
	for i := range outcomes {
		if o := &outcomes[i]; o.Err == nil && o.Current.Version.IsZero() {
			o.Err = kv.ErrNotFound
		}
	}
	return outcomes
}

// checkMayPromise returns an error unless this node is synced as a member. A learner is asked for promises while its
// promotion is pending. Such a promise could reject a record of its next catch-up, and after the loss of a member,
// the consensus that resolves this would need the vote of this node.
func (r *Replica) checkMayPromise() error {
	if view := r.Members.View(); !view.Synced || !view.InForce(view.Self) {
		return kv.ErrCatchingUp
	}
	return nil
}

// PromiseAll is like HandlePromise for several requests, which it handles in order. They share one
// disk sync.
func (r *Replica) PromiseAll(requests []kv.PromiseRequest) []kv.Outcome {
	rejected := r.beginWrite()
	if rejected == nil {
		defer r.writing.Done()
		rejected = r.checkMayPromise()
	}
	outcomes := make([]kv.Outcome, len(requests))
	leased := make([]kv.PromiseRequest, 0, len(requests))
	indexes := make([]int, 0, len(requests))
	for i, f := range requests {
		if f.Releases {
			r.leases.release(f.Key, f.Version)
			continue
		}
		if rejected != nil {
			outcomes[i].Err = rejected
			continue
		}
		r.Clock.Observe(f.Version.Timestamp)
		if r.leases.acquire(f) {
			leased = append(leased, f)
			indexes = append(indexes, i)
		} else {
			outcomes[i].Err = &kv.FencedError{}
		}
	}
	if len(leased) == 0 {
		return outcomes
	}
	start := time.Now()
	promised := r.Store.PromiseAll(leased)
	r.leases.observePromises(leased, time.Since(start))
	for n, o := range promised {
		outcomes[indexes[n]] = o
		if o.Err != nil {
			r.leases.release(leased[n].Key, leased[n].Version)
		}
	}
	return outcomes
}
