package disk

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/disk/journal"
	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// maxPromises limits the per-key promises of a generation, not counting those of the last second.
// That many take about 20 MB.
const maxPromises = 1 << 17

// promises has the promises of this node, as acceptors make them in Paxos: for each key the version
// below which Apply accepts no record. [Store.Promise] makes them.
//
// There are two generations. New promises join the current one. After replication.FenceTime it
// becomes the previous one, and the promises of the previous one are forgotten. Only those for
// heads stay. promisejournal.go makes all of them durable.
type promises struct {
	any atomic.Bool // there may be promises; if not, readers need no lock

	store     *Store
	journalMu sync.Mutex       // held while journal is set
	journal   *journal.Journal // nil until openOnce or load has opened it

	mu                sync.Mutex // guards the fields below
	current, previous promiseGeneration
	heads             headPromises
	rotated           time.Time // when the current generation began
	lastPromise       time.Time // when the last promise was made
	hasHorizon        bool      // the journal may contain a horizon
}

// promiseGeneration has promises that are forgotten together.
type promiseGeneration struct {
	versions map[string]version.Version
	// The first segment of the journal that has some of them; 0 if there are none.
	firstSegment uint64
	floor        version.Version // a promise for all keys: a replayed horizon, or for lost or too many promises
	// horizon is the highest durable horizon that was logged for this generation, or 0.
	horizon int64
}

// promiseError returns the error for a version that is not above the promise and the current
// version.
func promiseError(promised, current version.Version) error {
	if current.Compare(promised) > 0 {
		promised = current
	}
	return &replication.FencedError{Highest: promised}
}

// Promise is [Store.PromiseAll] for one key.
func (s *Store) Promise(key string, b version.Version) (replication.Meta, error) {
	o := s.PromiseAll([]replication.PromiseRequest{{Key: key, Version: b}})[0]
	return o.Current, o.Err
}

// PromiseAll implements replication.Store. It waits for at most one sync, which concurrent calls
// share. If promises are frequent, most calls need no sync; see promiseAhead.
//
// The keys stay locked until the promises are durable, just as Apply locks them until the records
// are durable. A concurrent record is therefore either returned by PromiseAll or subject to the
// promise.
func (s *Store) PromiseAll(requests []replication.PromiseRequest) []replication.Outcome {
	outcomes := make([]replication.Outcome, len(requests))
	keys := make([]string, len(requests))
	for i, f := range requests {
		outcomes[i].Err = validateRecord(&replication.Record{Key: f.Key, Version: f.Version, Deleted: true})
		keys[i] = f.Key
	}
	err := s.beginOperation()
	if err == nil {
		defer s.endOperation()
		lock := s.keyLocks.lock(keys...)
		defer lock.unlock()
		err = s.promises.logPromises(s.planPromises(requests, lock, outcomes))
	}
	for i := range outcomes {
		if outcomes[i].Err == nil && err != nil {
			outcomes[i] = replication.Outcome{Err: err}
		}
	}
	return outcomes
}

// planPromises fills in the outcomes of the valid requests, and returns those to grant. lock has
// the key of each request.
func (s *Store) planPromises(
	requests []replication.PromiseRequest, lock *keyLock, outcomes []replication.Outcome,
) []replication.PromiseRequest {
	granted := make([]replication.PromiseRequest, 0, len(requests))
	planned := make([]version.Version, len(requests)) // the last granted ballot of each key
	for i, f := range requests {
		if outcomes[i].Err != nil {
			continue
		}
		k := lock.first[i]
		promised := planned[k]
		if promised.IsZero() {
			promised = s.promises.get(f.Key)
		}
		current, _ := s.index.Find(f.Key)
		if replication.IsHeadKey(f.Key) {
			outcomes[i].Err = s.checkCommitSpace(f, current.Meta.Size)
		}
		switch {
		case outcomes[i].Err != nil:
		case current.Damaged:
			outcomes[i].Err = replication.ErrDamaged
		case f.Version.Floor().Compare(promised) <= 0 || f.Version.Floor().Compare(current.Meta.Version) <= 0:
			outcomes[i].Err = promiseError(promised, current.Meta.Version)
		default:
			outcomes[i].Current = current.Meta
			planned[k] = f.Version
			granted = append(granted, f)
		}
	}
	return granted
}

// get returns the promise for key, or zero if there is none.
func (p *promises) get(key string) version.Version {
	isHead := replication.IsHeadKey(key)
	if !isHead && !p.any.Load() {
		return version.Version{}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.rotate()
	var promised version.Version
	if isHead {
		promised = p.heads.get(key)
	}
	candidates := []version.Version{
		promised, p.current.versions[key], p.previous.versions[key], p.current.floor, p.previous.floor,
	}
	return slices.MaxFunc(candidates, version.Version.Compare)
}

// forAllKeys returns the promise that covers every key, or zero if there is none.
func (p *promises) forAllKeys() version.Version { return p.get("") } // no promise has the empty key

// rotate forgets old promises. p.mu is held.
func (p *promises) rotate() {
	passed := time.Since(p.rotated) // reads only the monotonic clock, unlike time.Now
	if passed < replication.FenceTime {
		return
	}
	p.previous = p.current
	p.current = promiseGeneration{}
	p.rotated = time.Now()
	if passed >= 2*replication.FenceTime {
		p.previous = promiseGeneration{}
	}
	if p.previous.firstSegment == 0 {
		p.any.Store(false)
	}
}

// startGeneration starts a new current generation unless there is one, and notes that the given
// segment has some of its promises. p.mu is held.
func (p *promises) startGeneration(segment uint64) {
	p.rotate()
	if p.current.firstSegment == 0 {
		p.current = promiseGeneration{versions: make(map[string]version.Version), firstSegment: segment}
		p.any.Store(true)
	}
	p.current.firstSegment = min(p.current.firstSegment, segment)
}

// addPromise puts a promise into force, unless there is a higher one. If there are too many, one
// promise for all keys replaces those older than now. Other writes that it rejects succeed in a
// second round. p.mu is held.
func (p *promises) addPromise(key string, b version.Version) {
	if replication.IsHeadKey(key) {
		p.heads.add(key, b)
		return
	}
	if b.Compare(p.current.versions[key]) > 0 {
		p.current.versions[key] = b
	}
	if len(p.current.versions) <= maxPromises {
		return
	}
	now := time.Now().UnixNano()
	if now-p.current.floor.Wall < int64(time.Second) {
		return
	}
	p.current.floor.Timestamp = version.Timestamp{Wall: now}
	maps.DeleteFunc(p.current.versions, func(_ string, b version.Version) bool {
		return b.Compare(p.current.floor) <= 0
	})
}
