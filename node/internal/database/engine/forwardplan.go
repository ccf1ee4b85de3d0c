package engine

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/database/store"
	"github.com/protocol7/snakes/replication"
)

// This file decides whether the owner takes the place of a lane's next round, and what it receives.

// batchPlan is the work of a lane that the owner can do. It is empty if no waiter of a changed key needs a poll.
type batchPlan struct {
	requests []*request // starts with the waiters, so that no push comes between them
	polls    pollSet
}

func (r *request) isPortable() bool {
	return !slices.ContainsFunc(r.transactions, func(t *Transaction) bool { return t.Portable == nil })
}

func (r *request) mayWrite() bool {
	return slices.ContainsFunc(r.transactions, func(t *Transaction) bool { return !t.ReadOnly })
}

// planBatch returns the next batch, or false if the lane must run a round.
func (l *lane) planBatch() (p batchPlan, ok bool) {
	hasYielded := l.forwarding.hasYielded
	l.forwarding.hasYielded = false
	if !l.hasOwner() && (l.isQueueReadOnly() && !l.waiters.hasReadyKeys && !l.isDistant() || !l.findOwner()) {
		return p, false
	}
	if o := l.forwarding.ownership; l.isBehind(o.Owner) {
		l.competition.unfitTerm = o.Term
		return p, false
	}
	// If the owner cannot commit a batch, only another commit could end its term, so the batch's reads would fail too.
	if err := l.cfg.Coordinator.Writable(); err != nil && store.IsOutOfSpace(err) {
		return p, false
	}
	p.requests = l.queue
	if hasYielded && slices.ContainsFunc(l.queue, (*request).isPortable) { // they must not starve with the others
		p.requests = slices.DeleteFunc(slices.Clone(l.queue), func(r *request) bool { return !r.isPortable() })
	}
	if !l.waiters.isEmpty() && !l.planPolls(&p) {
		return p, false
	}
	if len(p.requests) == 0 && l.releases.isDue() {
		return planOperation(opNothing), true
	}
	// Readers beside the only writer do not compete, so they spare the owner their work.
	hasOneWriter := len(l.forwarding.ownership.Marks) == 0 && !l.competition.hasForwarded
	if hasOneWriter && len(p.requests) > 0 && !slices.ContainsFunc(p.requests, (*request).mayWrite) && !l.isDistant() {
		return p, false
	}
	isLocal := func(r *request) bool { return !r.isPortable() || !r.transactions[0].Portable.CanForward() }
	return p, !slices.ContainsFunc(p.requests, isLocal)
}

// planOperation returns a batch with one read-only operation of the lane itself.
func planOperation(op operation) batchPlan {
	t := &Transaction{ReadOnly: true, Portable: encodedRequest(appendOperation(nil, op))}
	ctx := replication.EnsureDeadline(context.Background())
	return batchPlan{requests: []*request{{ctx: ctx, transactions: []*Transaction{t}, done: make(chan struct{})}}}
}

// planPolls adds the waiters to p. It returns false if the local head is unusable.
func (l *lane) planPolls(p *batchPlan) bool {
	p.polls = make(pollSet)
	if l.waiters.hasReadyKeys {
		h := l.peekHead()
		if h == nil || h.State != head.Ready {
			return false
		}
		for _, key := range l.waiters.changedKeys(h) {
			l.waiters.selectPolls(p.polls, key, h, l.cfg.Replica.Origin(), minPolls+2*l.forwarding.served)
		}
	}
	var others []*request
	for _, r := range p.requests {
		if r.waiter != nil {
			p.polls.add(r, "", false)
		} else {
			others = append(others, r)
		}
	}
	p.requests = append(p.polls.inOrder(), others...)
	return true
}

// hasOwner reports whether another node currently takes the batches of this lane.
func (l *lane) hasOwner() bool {
	f := &l.forwarding
	if f.ownership.Term == 0 || f.ownership.Term == f.avoidedTerm || !l.competition.isCompeting() {
		return false
	}
	view := l.cfg.Replica.Members.View()
	_, hasTime := l.cfg.Replica.ClusterTime()
	return f.ownership.Owner != view.Self && canOwn(view, f.ownership.Owner) && hasTime &&
		!time.Now().Before(f.resumesAt)
}

// findOwner looks in the local head for an owner that has just served other clients, and returns hasOwner. A round
// would find the owner too, but would interrupt it, and a distant node rarely wins one.
func (l *lane) findOwner() bool {
	origin := l.cfg.Replica.Origin()
	// A slow node receives the heads too late to find them active, and its last one may be a commit that it has lost.
	mayBeBehind := l.forwarding.lastRound >= slowRound
	if meta, err := l.cfg.Replica.Store.Lookup(l.headKey); err != nil || meta.Version.Origin == origin && !mayBeBehind {
		return false
	}
	h := l.peekHead()
	if h == nil {
		return false
	}
	f := &l.forwarding
	o := h.Ownership
	isNews := o.Stamp != f.ownership.Stamp && o.Stamp != o.MarkOf(origin).Stamp
	if !isNews || !mayBeBehind && !isActive(&o, store.FirstStamp(h, l.cfg.Replica)) {
		return false
	}
	f.ownership = o
	l.competition.noteRival(0)
	return l.hasOwner()
}

// peekHead returns the local head, which may be stale or uncommitted, or nil if it is unreadable.
func (l *lane) peekHead() *head.Head {
	f := &l.forwarding
	f.peeked = l.store.LocalHead(l.number, cmp.Or(f.peeked, l.committed))
	return f.peeked
}
