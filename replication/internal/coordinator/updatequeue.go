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

// updateQueue has the updates that wait for their result. All that wait for a key share a round of a
// proposer: each is applied to the record that the one before it has made, and the last record is
// written. So a busy key takes as many updates as there are clients in the time of one.
type updateQueue struct {
	mu sync.Mutex // guards waiting
	// waiting are the updates of a target, oldest first. Invariant: there is an entry exactly while a
	// goroutine works on them.
	waiting map[target][]*update
}

// target is what updates have in common that share a round.
type target struct {
	key   string
	level quorum.Level
}

// add adds an update, and reports whether it is the first one, so that a goroutine has to begin to
// work on the target.
func (q *updateQueue) add(u *update) (isFirst bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	others, isWorking := q.waiting[u.target]
	if q.waiting == nil {
		q.waiting = make(map[target][]*update)
	}
	q.waiting[u.target] = append(others, u)
	return !isWorking
}

// of returns the updates of a target. More may be added to the queue meanwhile.
func (q *updateQueue) of(t target) []*update {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.waiting[t]
}

// update carries out an update. The error is that of Update.
func (c *Coordinator) update(ctx context.Context, u *update) (kv.Receipt, error) {
	r := c.sender.NewRequest(u.op, u.level)
	err := r.Quorum().CheckMajority()
	if err == nil {
		r, err = c.newWriteRequest(ctx, u.op, u.level)
	}
	if err != nil {
		return r.Receipt(version.Version{}), u.explain(err, kv.WrittenNo)
	}
	if current, receipt, sure := c.contradicts(ctx, u); u.err != nil {
		return receipt, u.err
	} else if sure {
		return receipt, &ConditionError{current}
	}
	u.began, u.done = time.Now(), make(chan struct{})
	if c.updates.add(u) {
		// A caller that cannot leave works on its update itself, which saves a goroutine.
		if ctx.Done() != nil || c.runRound(u.target) {
			c.sender.Running.Go(func() { c.work(u.target) })
		}
	}
	written := kv.WrittenNo
	select {
	case <-u.done:
		if !u.isLate {
			return u.result.receipt, u.result.err
		}
	case <-ctx.Done():
		written = u.leave()
	}
	return r.Receipt(version.Version{}), u.explain(r.QuorumError(written, ctx.Err()), written)
}

// contradicts reports whether the update is known to leave the record as it is. If this node's own
// record says so, a read is enough to be sure, which delays no other write.
func (c *Coordinator) contradicts(ctx context.Context, u *update) (current kv.Meta, receipt kv.Receipt, sure bool) {
	local, meta, known := c.localRecord(u)
	if !known {
		return kv.Meta{}, kv.Receipt{}, false
	}
	if _, write := u.call(local, meta); write || u.err != nil {
		return kv.Meta{}, kv.Receipt{}, u.err != nil
	}
	record, receipt, err := c.tryGet(ctx, u.key, quorum.LevelQuorum, false)
	switch {
	case errors.Is(err, kv.ErrNotFound):
		record = kv.Record{Key: u.key, Version: receipt.Version, Deleted: !receipt.Version.IsZero()}
	case err != nil:
		return kv.Meta{}, kv.Receipt{}, false
	}
	_, write := u.call(record, record.Meta())
	return record.Meta(), receipt, !write
}

// localRecord returns this node's own record if that takes no time, without the value if the update
// does not look at it.
func (c *Coordinator) localRecord(u *update) (record kv.Record, meta kv.Meta, known bool) {
	var err error
	if u.readsValue {
		record, known, err = c.replica.Store.Cached(u.key)
		meta = record.Meta()
	} else {
		meta, err = c.replica.Store.Lookup(u.key)
		record, known = withoutValue(u.key, meta), true
	}
	return record, meta, known && (err == nil || errors.Is(err, kv.ErrNotFound))
}

func withoutValue(key string, m kv.Meta) kv.Record {
	return kv.Record{Key: key, Version: m.Version, Deleted: m.Deleted, Ends: m.Ends}
}

// work carries out the updates of a target until none is left.
func (c *Coordinator) work(t target) {
	for c.runRound(t) {
	}
}

// runRound carries out the updates of a target that wait, the oldest in any case, and returns false if
// none is left.
func (c *Coordinator) runRound(t target) (more bool) {
	p := proposer{c: c, op: request.OpUpdate, key: t.key, level: t.level, change: func(
		current kv.Meta, ballot version.Version, fetch func() (kv.Record, error),
	) (kv.Record, bool, error) {
		return applyAll(c.updates.of(t), current, ballot, fetch)
	}}
	began, done, err := time.Now(), decision{}, errPanicked
	defer func() { more = c.updates.settle(t, began, done, err) }() // also if it panics and the caller recovers
	done, err = p.run(context.Background())
	return false
}

// errPanicked is the result of a round that has panicked.
var errPanicked = errors.New("a change of the same key has panicked")

// maxApply is after how much time a round takes no further updates. Its record has to reach the
// replicas while this node has the lease on the key, or other proposers go on without it, and the
// outcome of all updates in the round may be unknown.
const maxApply = replica.LeaseTime / 5

// applyAll applies updates one after the other, and returns the record that they make of the current
// one, and whether they change it. Those that it has no time for wait for the next round. fetch
// returns the current record with its value, or an error that applyAll returns.
func applyAll(updates []*update, current kv.Meta, ballot version.Version, fetch func() (kv.Record, error)) (next kv.Record, changed bool, err error) {
	next = withoutValue(updates[0].key, current)
	isWhole, isOwned := current.Deleted || current.Version.IsZero(), false
	began := time.Now()
	for i, u := range updates {
		if i > 0 && time.Since(began) >= maxApply {
			u.postpone()
			continue
		}
		if u.readsValue && !isWhole {
			if next, err = fetch(); err != nil {
				return next, false, err
			}
			isWhole = true
		}
		u.followsOther = changed
		if made, write := u.apply(next, current, isOwned); write {
			made.Version = ballot
			next, current = made, made.Meta()
			isWhole, changed, isOwned = true, true, u.ownsVersion
		}
	}
	return next, changed, nil
}

// settle ends the updates that took part in a round, or all that waited when it began if it failed
// before it came to them. If it had no quorum, those that have waited long for it are not made to
// wait for another one, and none is left if it panicked. settle returns false if none is left.
func (q *updateQueue) settle(t target, began time.Time, done decision, err error) (more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := q.waiting[t]
	failedBefore := !slices.ContainsFunc(all, func(u *update) bool { return u.state != waits })
	missed, _ := errors.AsType[*kv.QuorumError](err)
	// A round also fails with a quorum, when another proposer overtakes it. The next one can succeed.
	hadQuorum := err == nil || !failedBefore && missed != nil && missed.Acks >= missed.Need
	goesOn := func(u *update) bool {
		isLater := !failedBefore || u.began.After(began)
		return hadQuorum || isLater && !errors.Is(err, errPanicked) && time.Since(u.began) < kv.DefaultSilence
	}
	var next []*update
	for _, u := range all {
		if u.state == waits && goesOn(u) {
			next = append(next, u)
		} else {
			u.end(done, err)
		}
	}
	if q.waiting[t] = next; len(next) == 0 {
		delete(q.waiting, t)
	}
	return len(next) > 0
}
