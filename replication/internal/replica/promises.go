package replica

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/version"
)

// Coordinators that propose for one key at the same time can keep each other from finishing, as the
// proposers of Paxos can: each one's Prepare voids the promise that the other one needs. So they
// take turns. Safety does not depend on that: a failed lease costs time or leaves an outcome unknown.
//
//   - One coordinator has one proposal for a key under way at a time, see wait.KeyMutex.
//   - A replica that has promised something to one coordinator leases the key to it: it refuses the
//     others until the coordinator says that a majority has the record or that none follows, or
//     until the lease expires.
//   - A coordinator that was refused queues at one member, the same for all coordinators. It asks
//     the other members once that one has given it the lease. A coordinator that this member has
//     rejected joins the queue even if the others have given it a majority.

const (
	// LeaseTime is the minimum duration of a lease, and its duration on a fast disk. It is longer than a
	// round takes under load. When a coordinator dies, the others wait until its lease expires.
	LeaseTime = 250 * time.Millisecond
	// writesPerLease is the duration of a lease on a slow disk, as a multiple of the write latency. A
	// contended round waits for three syncs in a row, and each message can queue behind another batch.
	writesPerLease = 8
	// maxLeaseTime leaves a proposer that waits for a dead coordinator enough time for its own round.
	maxLeaseTime = 2 * time.Second
	// commitTime is how long the lease lasts after the record has come, for the coordinator to say
	// that a majority has it.
	commitTime = 20 * time.Millisecond
	// queueTime is for how long a coordinator that does not ask again keeps its place in the queue.
	queueTime = 25 * time.Millisecond
)

// leases are the leases of coordinators on keys.
type leases struct {
	writeLatency atomic.Int64 // moving average of this node's store, in nanoseconds

	areSome atomic.Bool // whether byKey has any, so that plain writes need no lock
	mu      sync.Mutex  // guards byKey
	byKey   map[string]*lease
	swept   time.Time // when expired leases were last removed
}

type lease struct {
	promised version.Version // to the coordinator with the lease; zero if none has it
	expires  time.Time
	queue    []waiter
}

// waiter is a coordinator that waits for a lease.
type waiter struct {
	origin  uint64
	askedAt time.Time
}

// observeWrite adds a sample to the write latency. Capping the sample limits leases to maxLeaseTime.
// Concurrent samples may overwrite each other, which does not matter for an estimate.
func (l *leases) observeWrite(took time.Duration) {
	old := l.writeLatency.Load()
	l.writeLatency.Store(old + (int64(min(took, maxLeaseTime/writesPerLease))-old)/4)
}

// duration returns how long a new lease lasts. If a lease expired during its round, another proposer
// could overtake that round, and the outcome of its updates would be unknown.
func (l *leases) duration() time.Duration {
	return max(LeaseTime, writesPerLease*time.Duration(l.writeLatency.Load()))
}

// acquire gives the lease on a key to the coordinator that asks for a promise, if it is free and no
// other coordinator is first in the queue. It reports whether the coordinator has it.
func (l *leases) acquire(f kv.PromiseRequest) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	origin := f.Version.Origin
	k := l.byKey[f.Key]
	if k == nil {
		if len(l.byKey) >= 1<<10 && now.Sub(l.swept) >= LeaseTime { // coordinators that died may have left some
			l.swept = now
			maps.DeleteFunc(l.byKey, func(_ string, k *lease) bool { return !now.Before(k.expires) })
		}
		k = new(lease)
		l.byKey[f.Key] = k
		l.areSome.Store(true)
	}
	k.queue = slices.DeleteFunc(k.queue, func(w waiter) bool { return w.origin != origin && now.Sub(w.askedAt) > queueTime })
	i := slices.IndexFunc(k.queue, func(w waiter) bool { return w.origin == origin })
	isLeased := !k.promised.IsZero() && now.Before(k.expires)
	switch {
	case isLeased && k.promised.Origin == origin && f.Version.Compare(k.promised) <= 0:
		// The request was overtaken or duplicated. The store would reject it, which would release the
		// lease of the current round.
	case isLeased && k.promised.Origin == origin: // the next round of its proposal, which takes as long
		k.promised, k.expires = f.Version, now.Add(l.duration())
		return true
	case !isLeased && (i == 0 || len(k.queue) == 0):
		k.promised, k.expires = f.Version, now.Add(l.duration())
		k.queue = k.queue[min(1, len(k.queue)):]
		return true
	case i >= 0:
		k.queue[i].askedAt = now
	case f.Queues:
		k.queue = append(k.queue, waiter{origin, now})
	}
	return false
}

// shorten lets the lease expire soon, because the promised record has come. It does not end at
// once: if the next coordinator went ahead before a majority has this record, the other replicas
// could get the next one first, and no node would know any more that there was this one.
func (l *leases) shorten(key string, v version.Version) {
	l.update(key, v.Origin, func(k *lease) {
		if k.promised.Dot == v.Dot { // a plain write through the same coordinator must not shorten it
			k.expires = time.Now().Add(commitTime)
		}
	})
}

// release ends the lease of the coordinator that has the promise for v or an older version, because
// a majority has its record or none follows.
func (l *leases) release(key string, v version.Version) {
	l.update(key, v.Origin, func(k *lease) {
		if v.Compare(k.promised) < 0 {
			return
		}
		if k.promised = (version.Version{}); len(k.queue) == 0 {
			delete(l.byKey, key)
			l.areSome.Store(len(l.byKey) > 0)
		}
	})
}

// update calls change if the coordinator with the given origin has the lease on key.
func (l *leases) update(key string, origin uint64, change func(*lease)) {
	if !l.areSome.Load() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if k := l.byKey[key]; k != nil && k.promised.Origin == origin {
		change(k)
	}
}

// HandlePromise answers the Prepare of Paxos: it promises to accept no record of the key below a
// version, and returns the current record's metadata, see Store.PromiseAll. A coordinator without the
// lease on the key gets a *FencedError, as if there were a higher promise. ErrNotReady: this node
// is not synced, so it may have forgotten what it accepted or promised. After Freeze it promises
// nothing either. A request that releases a promise always succeeds.
func (r *Replica) HandlePromise(f kv.PromiseRequest) (kv.Meta, error) {
	if f.Releases {
		r.leases.release(f.Key, f.Version)
		return kv.Meta{}, nil
	}
	o := r.PromiseAll([]kv.PromiseRequest{f})[0]
	return o.Current, o.Err
}

// HandlePromises is PromiseAll for other nodes. The outcome of a key without a record is ErrNotFound,
// although the promise was made.
func (r *Replica) HandlePromises(requests []kv.PromiseRequest) []kv.Outcome {
	outcomes := r.PromiseAll(requests)
	for i := range outcomes {
		if o := &outcomes[i]; o.Err == nil && o.Current.Version.IsZero() {
			o.Err = kv.ErrNotFound
		}
	}
	return outcomes
}

// PromiseAll is HandlePromise for several requests, in their order. They share one sync of the disk.
func (r *Replica) PromiseAll(requests []kv.PromiseRequest) []kv.Outcome {
	rejected := r.beginWrite()
	if rejected == nil {
		defer r.writing.Done()
		rejected = r.CheckSynced()
	}
	outcomes := make([]kv.Outcome, len(requests))
	leased := make([]kv.PromiseRequest, 0, len(requests))
	indexes := make([]int, 0, len(requests))
	for i, f := range requests {
		if f.Releases {
			r.leases.release(f.Key, f.Version)
			continue
		}
		if outcomes[i].Err = rejected; rejected != nil {
			continue
		}
		if r.Clock.Observe(f.Version.Timestamp); r.leases.acquire(f) {
			leased = append(leased, f)
			indexes = append(indexes, i)
		} else {
			outcomes[i].Err = &kv.FencedError{}
		}
	}
	if len(leased) == 0 {
		return outcomes
	}
	for n, o := range r.Store.PromiseAll(leased) {
		if outcomes[indexes[n]] = o; o.Err != nil {
			r.leases.release(leased[n].Key, leased[n].Version)
		}
	}
	return outcomes
}
