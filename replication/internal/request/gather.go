package request

import (
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/quorum"
)

const (
	// HedgeAfter is how long a read or a prepare waits for a replica before it sends a hedged
	// request to a spare one (Dean and Barroso, "The Tail at Scale", 2013). It is longer than a
	// lookup takes under load, and too short for a person to notice.
	HedgeAfter = 50 * time.Millisecond
	// hedgedFor is how long a replica that has caused a hedged request is contacted only after all others.
	hedgedFor = time.Second
)

// Query defines the calls of a read and handles their replies.
type Query interface {
	// AskLocal queries this node. It may run in another goroutine, so it must use only the
	// immutable parts of the query.
	AskLocal(id string) Reply
	// AskCache is like AskLocal, but returns false instead of reading from disk.
	AskCache() (got Reply, known bool)
	// AskPeer starts a call to a peer.
	AskPeer(ctx context.Context, vote *Vote)
	// HandleReply handles a reply to any call of the query.
	HandleReply(vote *Vote, got Reply)
	// Repair is called once enough replicas have replied, and returns true if they agree. Otherwise
	// it starts to repair the stale replicas, which do not count until that has finished.
	Repair() (done bool)
}

// Gather queries replicas until the level is met and they agree. The error is a *QuorumError.
func (r *Request) Gather(ctx context.Context, q Query) error {
	if r.BeginGather(ctx, q) {
		return nil
	}
	return r.FinishGather(ctx, q)
}

// BeginGather queries as many replicas as the level needs, without waiting. It returns true if the
// request is complete, and false if the caller must call FinishGather.
func (r *Request) BeginGather(ctx context.Context, q Query) (done bool) {
	if r.askMemory(q) && r.Result() == quorum.VoteWon { // a single replica cannot disagree
		return true
	}
	r.Start()
	r.askEnough(ctx, q)
	return false
}

// FinishGather completes a request that BeginGather has started.
func (r *Request) FinishGather(ctx context.Context, q Query) error {
	defer r.Stop()
	for {
		switch r.askOrHedge(ctx, q) {
		case quorum.VoteWon:
			if q.Repair() {
				return nil
			}
			if !r.HasPending() { // no replica could be repaired
				continue
			}
		case quorum.VoteStalled:
			if r.hasGrace && r.HasPreempted() && r.IsWorthRetrying() { // a promise blocks the repair
				return r.QuorumError("", nil)
			}
		case quorum.VoteLost:
			return r.QuorumError("", nil)
		}
		if err := r.AwaitLevel(ctx, q.HandleReply); err != nil {
			return r.QuorumError("", err)
		}
	}
}

// askOrHedge is askEnough, and also sends a hedged request if one is due.
func (r *Request) askOrHedge(ctx context.Context, q Query) quorum.VoteResult {
	result := r.askEnough(ctx, q)
	if r.hedge && result == quorum.VotePending {
		r.askAnother(ctx, q) // the first reply wins; there may be no replica left to ask
	}
	r.hedge = false
	return result
}

// hedgeAt returns when a call without a reply causes a hedged request.
func (r *Request) hedgeAt(vote *Vote) time.Time {
	if slices.Contains(r.lagging, vote.ID) {
		return vote.sent
	}
	return vote.sent.Add(HedgeAfter)
}

// askEnough queries further replicas until the level can be met or none is left.
func (r *Request) askEnough(ctx context.Context, q Query) quorum.VoteResult {
	result := r.Result()
	for result < quorum.VotePending && r.askAnother(ctx, q) {
		result = r.Result()
	}
	return result
}

// askMemory queries this node if its reply counts and is in memory, and reports whether it did.
// That needs no goroutine, timer or context, unlike a read from a disk that may hang.
func (r *Request) askMemory(q Query) bool {
	rule := r.Quorum()
	if !r.CanAsk(rule, rule.SelfIndex) {
		return false
	}
	got, known := q.AskCache()
	if known {
		q.HandleReply(r.VoteOf(rule.SelfIndex), got)
	}
	return known
}

// askAnother queries one more replica and reports whether there was one. This node comes first,
// because it is the cheapest.
func (r *Request) askAnother(ctx context.Context, q Query) bool {
	rule := r.Quorum()
	if r.CanAsk(rule, rule.SelfIndex) {
		r.Go(r.VoteOf(rule.SelfIndex), q.AskLocal)
		return true
	}
	peer := r.nextPeer(rule)
	if peer != nil {
		q.AskPeer(ctx, peer)
	}
	return peer != nil
}

// nextPeer returns the peer to ask next, or nil if none is left. Peers are taken in round-robin order, or
// by latency if the request prefers the nearest. Hedged, silent and lagging peers follow, and those that are
// draining or not synced come last.
func (r *Request) nextPeer(rule quorum.Rule) *Vote {
	first := 0
	members := rule.Members
	if roster := rule.Indexes[0]; !r.prefersNearest && len(roster) > 0 {
		// Starting at a member of the roster keeps the order fair, however many learners lie between them.
		first = max(0, roster[r.sender.roundRobin.Add(1)%uint32(len(roster))])
	}
	var best *Vote
	var bestRank int
	for i := range members {
		i = (first + i) % len(members)
		if !r.CanAsk(rule, i) {
			continue
		}
		vote := r.VoteOf(i)
		rank := 0
		if members[i].Draining || !members[i].Synced {
			rank = 2
		} else if r.sender.wasHedged(vote.ID) || rule.IsLagging(i) || r.sender.Pace(vote.ID).IsSilent {
			rank = 1
		}
		if best == nil || rank < bestRank ||
			rank == bestRank && r.prefersNearest && r.sender.latencies.of(vote.ID) < r.sender.latencies.of(best.ID) {
			best = vote
			bestRank = rank
		}
	}
	return best
}

// CanAsk reports whether a member can take part in the request and has not been contacted yet.
func (r *Request) CanAsk(q quorum.Rule, member int) bool {
	if !r.isAskable(q, member) {
		return false
	}
	vote := r.VoteOf(member)
	return vote != nil && vote.State == quorum.NotAsked
}

// isAskable is Rule.CanAsk, but includes this node if it is a replica whose own record matters.
func (r *Request) isAskable(q quorum.Rule, member int) bool {
	if q.UsesOwnCopy() && member == q.SelfIndex && r.read {
		return r.ReadsOwnRecord || r.RequireLocal || r.Level == quorum.LevelOne
	}
	return q.CanAsk(member)
}
