package coordinator

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/internal/replica"
	"github.com/protocol7/snakes/replication/internal/request"
	"github.com/protocol7/snakes/replication/version"
)

// updateQueue holds the updates that wait for their result. All updates that are queued for a key when
// a round starts share that round: each is applied to the result of the previous one, and only the
// last record is written. Throughput on a hot key therefore grows with the number of clients.
type updateQueue struct {
	mu sync.Mutex // guards byTarget and its values
	// byTarget has an entry exactly while a goroutine or a shared round works on that target.
	byTarget map[target]*targetQueue
}

// target is what updates must have in common to share a round.
type target struct {
	key   string
	level quorum.Level
}

// targetQueue is the queue of one target.
type targetQueue struct {
	updates []*update // oldest first
	// clients is the number of updates that were queued when the last round ended.
	clients int
	// full is closed when updates has that length again. It is nil unless the worker waits for that.
	full chan struct{}
}

// add queues an update. It returns true if nothing works on the target yet, in which case the
// caller must do so.
func (q *updateQueue) add(u *update) (isFirst bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	b := q.byTarget[u.target]
	if isFirst = b == nil; isFirst {
		if q.byTarget == nil {
			q.byTarget = make(map[target]*targetQueue)
		}
		b = new(targetQueue)
		q.byTarget[u.target] = b
	} else {
		u.trial = trial{} // the updates before it make the result obsolete, and it may be large
	}
	b.updates = append(b.updates, u)
	if b.full != nil && len(b.updates) >= b.clients {
		close(b.full)
		b.full = nil
	}
	return isFirst
}

// snapshot returns the updates that are queued for a target now.
func (q *updateQueue) snapshot(t target) []*update {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.byTarget[t].updates
}

// maxGather limits the pause between two rounds on a hot key.
const maxGather = 2 * time.Millisecond

// gather waits at most limit for the clients of the last round to return with their next updates.
// Without the pause each round would serve only half of them, because an update cannot join a round
// that has started. gather returns false, and releases the target, if no update is queued.
func (q *updateQueue) gather(t target, limit time.Duration) (more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	b := q.byTarget[t]
	if len(b.updates) < b.clients && limit > 0 {
		full := make(chan struct{})
		timer := time.NewTimer(limit)
		b.full = full
		q.mu.Unlock()
		select {
		case <-full:
		case <-timer.C:
		}
		timer.Stop()
		q.mu.Lock()
		b.full = nil
	}
	if len(b.updates) == 0 {
		delete(q.byTarget, t)
	}
	return len(b.updates) > 0
}

// startRound starts a round for the queued updates of a target, which the caller must have taken from the
// queue. If mayBlock is true, it may run that round before it returns.
func (c *Coordinator) startRound(t target, mayBlock bool) {
	switch {
	case c.joinUpdateRound(t):
	case mayBlock:
		c.runRound(t, nil)
	default:
		c.sender.Running.Go(func() { c.runRound(t, nil) })
	}
}

// runRound runs a proposer for the queued updates of a target, at least the oldest one. If shared is not
// nil, the proposer continues with that.
func (c *Coordinator) runRound(t target, shared *sharedUpdate) {
	// Only updates that were queued before the replicas were asked may take part. A later one may have
	// started after a write that the replies do not show.
	var updates []*update
	began := time.Now()
	if shared != nil {
		updates = []*update{shared.update}
		began = shared.began()
	}
	p := proposer{
		c: c, op: request.OpUpdate, key: t.key, level: t.level, shared: shared,
		change: func(current kv.Meta, ballot version.Version, fetch fetchFunc) (kv.Record, bool, error) {
			return applyAll(updates, current, ballot, fetch)
		},
	}
	p.isOverdue = func() bool { return slices.ContainsFunc(updates, (*update).isOverdue) }
	p.beforePrepare = func() {
		updates = c.updates.snapshot(t)
		p.series = nil
		if len(updates) == 1 {
			p.series = updates[0].series
		}
		for _, u := range updates {
			p.highest = later(p.highest, u.above)
		}
	}
	done := decision{}
	err := errPanicked
	defer func() { c.finishRound(t, began, done, err) }() // even if it panics and the caller recovers
	done, err = p.run(context.Background())
}

// finishRound passes the result of a round to its updates, and starts the next round if more are queued.
func (c *Coordinator) finishRound(t target, began time.Time, done decision, err error) {
	if !c.updates.settle(t, began, done, err) {
		return
	}
	pause := min(time.Since(began)/2, maxGather)
	c.sender.Running.Go(func() {
		if c.updates.gather(t, pause) {
			c.startRound(t, true)
		}
	})
}

// errPanicked is the result of a round that has panicked.
var errPanicked = errors.New("another request in the same round panicked")

// maxApply is the time after which a round accepts no further updates. Its record must reach the
// replicas while this node holds the lease on the key. Otherwise other proposers continue without it,
// and the outcome of every update in the round may be unknown.
const maxApply = replica.LeaseTime / 5

// applyAll applies updates in order, and returns the resulting record and whether it differs from the
// current one. Updates that do not fit into maxApply are left for the next round. fetch returns the
// current record with its value, or an error that applyAll returns.
func applyAll(
	updates []*update, current kv.Meta, ballot version.Version, fetch fetchFunc,
) (next kv.Record, changed bool, err error) {
	next = withoutValue(updates[0].key, current)
	hasValue := current.Deleted || current.Version.IsZero()
	isOwned := false
	var base kv.Record // the current record, if an update has read it
	began := time.Now()
	for i, u := range updates {
		if i > 0 && time.Since(began) >= maxApply {
			u.postpone()
			continue
		}
		if u.readsValue && !hasValue {
			if next, err = fetch(); err != nil {
				return next, false, err
			}
			base = next
			hasValue = true
		}
		u.followsOther = changed
		if made, write := u.apply(next, current, isOwned); write {
			made.Version = ballot.DerivedFrom(current.Version)
			if u.isRoot {
				made.Version = ballot.DerivedFrom(ballot)
			}
			next = made
			current = made.Meta()
			hasValue = true
			changed = true
			isOwned = u.ownsVersion
		}
	}
	return next.WithBase(base), changed, nil
}

// settle completes the updates that took part in a round, except for no-ops in a round that failed
// although it had a quorum. If the round failed before it applied any, settle fails all that were queued
// at its start. After a round without a quorum, it also fails those that have waited for kv.DefaultSilence,
// and after a panic it fails all. It returns false if it has released the target.
func (q *updateQueue) settle(t target, began time.Time, done decision, err error) (more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	b := q.byTarget[t]
	appliedNone := !slices.ContainsFunc(b.updates, func(u *update) bool { return u.state != waits })
	missed, _ := errors.AsType[*kv.QuorumError](err)
	// A round with a quorum can still fail when another proposer overtakes it. The next one can succeed.
	hadQuorum := err == nil || !appliedNone && missed != nil && missed.Acks >= missed.Need
	staysQueued := func(u *update) bool {
		isLater := !appliedNone || u.began.After(began)
		return hadQuorum || isLater && !errors.Is(err, errPanicked) && time.Since(u.began) < kv.DefaultSilence
	}
	var next []*update
	for _, u := range b.updates {
		if err != nil && hadQuorum && u.canRunAgain() {
			u.postpone()
		}
		if u.state == waits && staysQueued(u) {
			next = append(next, u)
		} else {
			u.complete(done, err)
		}
	}
	b.clients = len(b.updates)
	b.updates = next
	if more = len(next) > 0 || b.clients > 1 && err == nil; !more {
		delete(q.byTarget, t)
	}
	return more
}
