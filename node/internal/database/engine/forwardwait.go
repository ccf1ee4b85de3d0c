package engine

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/fields"
	"github.com/protocol7/snakes/node/internal/database/head"
)

// A waiter stays on its node, which watches its own copy of the head. The owner runs each poll, which is one run of the
// waiter's transaction:
//
//	request: keys: name, yields, claims; request of the Portable
//	result:  has yielded, stamp, floor, result of the Portable
//
// The local head may be stale or uncommitted, so it only decides when to poll.

// minPolls is the number of competing waiters of a changed key that one batch polls. It grows with the number that
// the previous batch has served.
const minPolls = 4

// polledKey is a key of a waiter, as the owner receives it.
type polledKey struct {
	name string
	// yields is set if an older waiter, which is not in the batch, has the right to the key's next element.
	yields bool
	// claims is set if the sender gets the next turn unless the poll finds an element.
	claims bool
}

// pollSet holds the waiters of a batch, each with the keys whose turns it claims.
type pollSet map[*request][]string

func (s pollSet) add(r *request, key string, claims bool) {
	claimed := s[r]
	if claims {
		claimed = append(claimed, key)
	}
	s[r] = claimed
}

// inOrder returns the waiters, oldest first.
func (s pollSet) inOrder() []*request {
	return slices.SortedFunc(maps.Keys(s), func(a, b *request) int {
		return cmp.Compare(a.waiter.serial, b.waiter.serial)
	})
}

// selectPolls adds the waiters of a changed key to polls, if they may find something according to the local head h.
// It selects at most limit of those that compete for the same elements. origin is that of this process.
func (w *waiters) selectPolls(polls pollSet, key string, h *head.Head, origin uint64, limit int) {
	q := w.queues[key]
	stamp, exists := w.localState(h, key)
	isCurrent := func(r *request) bool { return r.waiter.stamp >= stamp && r.waiter.floor >= h.Floor }
	selected := make(map[string]int) // by Transaction.Group
	for _, r := range q.requests {
		if t := r.transactions[0]; !t.ReadOnly && isCurrent(r) {
			selected[t.Group] = limit // its competitors would find nothing either
		}
	}
	claimant := h.Turns[key]
	now := time.Now()
	deferredAt := cmp.Or(q.deferredAt, now)
	q.deferredAt = time.Time{}
	for _, r := range q.requests {
		t := r.transactions[0]
		claims := claimant == 0 && now.Sub(r.waiter.since) >= starvationTime
		switch {
		case t.ReadOnly:
			if exists && !isCurrent(r) {
				polls.add(r, key, false)
			}
		case selected[t.Group] == limit:
		case !exists && t.Group == "":
			selected[t.Group] = limit
			if claims {
				polls.add(r, key, true)
			}
		case exists && claimant != 0 && claimant != origin && now.Sub(deferredAt) < turnTime:
			q.deferredAt = deferredAt
		default:
			selected[t.Group]++
			polls.add(r, key, claims)
		}
	}
}

// appendPoll appends what precedes the request of a waiter's Portable.
func (w *waiters) appendPoll(b []byte, r *request, polls pollSet) []byte {
	b = fields.AppendNumbers(appendOperation(b, opPoll), uint64(len(r.waiter.keys)))
	for _, key := range r.waiter.keys {
		yields := w.queues[key].wouldOvertake(r, polls)
		b = fields.AppendFlags(fields.Append(b, key), yields, slices.Contains(polls[r], key))
	}
	return b
}

// wouldOvertake reports whether polls lacks an older waiter that competes with r.
func (q *waitQueue) wouldOvertake(r *request, polls pollSet) bool {
	t := r.transactions[0]
	return !t.ReadOnly && slices.ContainsFunc(q.requests[:slices.Index(q.requests, r)], func(older *request) bool {
		_, isPolled := polls[older]
		return !isPolled && !older.transactions[0].ReadOnly && older.transactions[0].Group == t.Group
	})
}

// decodePoll returns the transaction for a poll in a batch.
func (e *Engine) decodePoll(batch ticket, r *fields.Reader) (Remote, error) {
	keys := fields.List(r, func(r *fields.Reader) polledKey {
		return polledKey{name: readKey(r, batch.number), yields: r.Flag(), claims: r.Flag()}
	})
	remote, err := e.cfg.Decode(batch.number, r.Rest())
	run := remote.Run
	remote.Run = func(tx *Tx) ([]byte, error) {
		if slices.ContainsFunc(keys, func(k polledKey) bool { return k.yields && tx.Get(k.name).Exists }) {
			return fields.AppendFlags(nil, true), nil
		}
		result, err := run(tx)
		if err != nil {
			return nil, err
		}
		pass := &tx.round.pass
		stamp := tx.base.Stamp // that of the next head may never be committed
		for _, k := range keys {
			it := tx.load(k.name)
			stamp = max(stamp, it.stamp)
			if it.writtenBy == tx.serial {
				delete(pass.next.Turns, k.name)
			} else if k.claims && !tx.changesHead && pass.next.Turns[k.name] == 0 {
				pass.next.SetTurn(k.name, batch.origin)
				pass.serving.hasClaimed = true
			}
		}
		b := fields.AppendNumbers(fields.AppendFlags(nil, false), uint64(stamp), uint64(pass.next.Floor))
		return append(b, result...), nil
	}
	return remote, err
}

// applyPoll is applyResult for a waiter. It returns false if the waiter stays blocked.
func (l *lane) applyPoll(r *request, polled result, receipt receipt) (isFinished bool) {
	found := fields.NewReader(polled.encoded)
	if hasYielded := found.Flag(); hasYielded {
		for _, key := range r.waiter.keys {
			l.waiters.queues[key].stamp = -1 // r has not examined it
		}
		return false
	}
	r.waiter.stamp = int64(found.Number())
	r.waiter.floor = int64(found.Number())
	polled.encoded = found.Rest()
	t := r.transactions[0]
	l.applyResult(t, polled, receipt)
	if t.Err == ErrWouldBlock {
		t.HasBlocked = true
		return false
	}
	l.forwarding.served++
	return true
}
