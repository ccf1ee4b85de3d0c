package replica

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/wait"
	"github.com/protocol7/snakes/replication/seen"
)

const (
	// minStepInterval is the minimum time between two steps. It batches changes under load, and
	// limits a hot key to a hundred events per second. Each open watch adds watchInterval. The
	// watches deliver a step at staggered times, so that thousands of them leave CPU time for other
	// requests.
	minStepInterval = 10 * time.Millisecond
	watchInterval   = 200 * time.Microsecond
	// stepPauseFactor is the minimum time between two steps, as a multiple of the time that the
	// last step took to build.
	stepPauseFactor = 10
)

// watchHub lets all watches of a node share the search for changes. Like the synced watchers of
// etcd, watches that have delivered the same writes get the same Step. Recent steps are cached for
// slow clients. It is safe for concurrent use.
//
// The hub runs no goroutine. One of the watches acts as the poller and waits for writes, and one
// builds each step.
type watchHub struct {
	replica *Replica
	scans   chan struct{} // semaphore that limits how many watches read records concurrently
	poller  chan struct{} // semaphore held by the watch that waits for writes
	moved   wait.Notifier // broadcasts when target changes

	mu      sync.Mutex // guards the fields below; not held while records are read
	watches int        // number of open watches; at 0, the steps are dropped
	steps   stepCache
	latest  uint64        // number of the last step
	target  *seen.Set     // the writes that watches should deliver now; nil without watches
	movedAt time.Time     // when target was read
	took    time.Duration // how long the last step took to build
}

func newWatchHub(r *Replica) *watchHub {
	return &watchHub{
		replica: r,
		scans:   make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
		poller:  make(chan struct{}, 1),
	}
}

// addWatch registers a watch. It returns the delay with which the watch delivers each step, and the
// number of the last step.
func (h *watchHub) addWatch() (delay time.Duration, latest uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.watches++
	if h.target == nil {
		h.target = h.replica.Seen()
	}
	return time.Duration(h.watches-1) * watchInterval, h.latest
}

func (h *watchHub) removeWatch() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.watches--
	if h.watches == 0 {
		h.steps = nil
		h.target = nil
	}
}

// beginScan waits until the calling watch may read records. If it returns nil, the caller must call
// endScan.
func (h *watchHub) beginScan(ctx context.Context) error {
	select {
	case h.scans <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (h *watchHub) endScan() { <-h.scans }

// latestStep returns the number of the last step.
func (h *watchHub) latestStep() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.latest
}

// nextStep waits for the next step of a watch that has delivered the given writes. The watch must
// have read all records that it delivered before step latest+1 started.
func (h *watchHub) nextStep(ctx context.Context, delivered *seen.Set, latest uint64) (*Step, error) {
	for {
		moved := h.moved.Wait() // before the target is read, so that no change is missed
		s, target := h.findStep(delivered, latest)
		if s != nil {
			return s, h.awaitStep(ctx, s)
		}
		select {
		case h.poller <- struct{}{}:
			err := h.awaitWrites(ctx, target)
			<-h.poller
			if err != nil {
				return nil, err
			}
		case <-moved:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// findStep returns the next step of a watch, which may not be built yet, and the current target.
// The step is nil if the watch has delivered all of the target.
func (h *watchHub) findStep(delivered *seen.Set, latest uint64) (s *Step, target *seen.Set) {
	seenHash := h.replica.Store.SeenHash()
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.target.Missing(delivered) == 0 {
		return nil, h.target
	}
	s = h.steps.find(delivered, latest, seenHash)
	if s == nil {
		h.latest++
		s = &Step{
			number:   h.latest,
			seenHash: seenHash,
			Before:   delivered,
			After:    h.replica.Seen(),
			built:    make(chan struct{}),
		}
		h.steps = append(h.steps, s)
		h.steps.trim()
	}
	return s, h.target
}

// removeStep evicts a step, so that no further watch delivers it.
func (h *watchHub) removeStep(s *Step) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.steps = slices.DeleteFunc(h.steps, func(other *Step) bool { return other == s })
}

// awaitWrites waits until this node has seen writes beyond target and the next step is due, and
// then advances the target. It returns immediately if the target has already advanced. The caller
// holds h.poller.
func (h *watchHub) awaitWrites(ctx context.Context, target *seen.Set) error {
	h.mu.Lock()
	hasMoved := h.target != target
	next := h.movedAt.Add(max(minStepInterval+time.Duration(h.watches)*watchInterval, stepPauseFactor*h.took))
	h.mu.Unlock()
	if hasMoved {
		return nil
	}
	for {
		changed := h.replica.Changed.Wait() // before the hash is read, so that no write is missed
		if h.replica.Store.SeenHash() != target.Hash() {
			break
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
	if err := wait.Sleep(ctx, time.Until(next)); err != nil {
		return err
	}
	h.mu.Lock()
	h.target = h.replica.Seen()
	h.movedAt = time.Now()
	h.mu.Unlock()
	h.moved.Broadcast()
	return nil
}

// awaitStep waits until s is built. The first waiting watch that may read records builds it.
func (h *watchHub) awaitStep(ctx context.Context, s *Step) error {
	select {
	case <-s.built:
	case h.scans <- struct{}{}:
		s.build.Do(func() { h.buildStep(s) })
		h.endScan()
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// buildStep finds the changes of a step. As in a pull, the seen set is read before the records.
func (h *watchHub) buildStep(s *Step) {
	defer close(s.built)
	began := time.Now()
	h.mu.Lock()
	s.After = h.replica.Seen() // read again, because the watch may have waited
	h.mu.Unlock()
	keys, isComplete := h.replica.Store.Lacking(s.Before)
	// hasLostTombstones comes last, so that it detects tombstones that were dropped in the
	// meantime.
	s.isTooLarge = !isComplete || len(keys) > maxStepChanges || !h.readChanges(s, keys) ||
		h.replica.hasLostTombstones(s.Before, s.After)

	h.mu.Lock()
	defer h.mu.Unlock()
	s.builtAt = time.Now()
	s.latest = h.latest
	s.size = len(s.Changes)
	h.took = s.builtAt.Sub(began)
	h.steps.trim()
}

// readChanges adds the current records of keys to the step, and reports whether all are known.
func (h *watchHub) readChanges(s *Step, keys []string) bool {
	s.Changes = make([]kv.KeyVersion, 0, len(keys))
	for _, key := range keys {
		if kv.IsInternalKey(key) {
			continue
		}
		current, err := h.replica.Store.Lookup(key)
		switch {
		case err == nil && h.replica.IsExpired(current.Ends): // its tombstone follows
		case err == nil:
			s.Changes = append(s.Changes, kv.KeyVersion{Key: key, Version: current.Version, Deleted: current.Deleted})
			if current.Ends != 0 && (s.expiresAt == 0 || current.Ends < s.expiresAt) {
				s.expiresAt = current.Ends
			}
		case !errors.Is(err, kv.ErrNotFound): // a missing record is a collected tombstone; see hasLostTombstones
			return false
		}
	}
	return true
}
