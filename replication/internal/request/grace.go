package request

import (
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
)

// A whole database waits for each request for its head. Once a majority has replied to such a request, the other
// members therefore get only a grace period, and are then silent. A silent member still counts if it replies later, so
// no request fails because of the grace period.

// majority records when a majority had replied to a request, and how long that took.
type majority struct {
	at   time.Time
	took time.Duration
}

// graceStart returns when the grace period of a call starts.
func (m *majority) graceStart(sent time.Time) time.Time {
	if sent.After(m.at) {
		return sent
	}
	return m.at
}

// LimitWaitFor gives the request a grace period if key is that of a head.
func (r *Request) LimitWaitFor(key string) {
	if !kv.IsHeadKey(key) {
		return
	}
	r.hasGrace = true
	if r.sender.lateness.awaitsAny() {
		r.late = nil
	}
}

// kind returns the kind of the request's calls. A read may have to repair a record.
func (r *Request) kind() callKind {
	if r.isPing {
		return lookupCall
	}
	return writeCall
}

// hasReplied reports whether a replica has accepted its call, or would accept it in a later round.
func (vote *Vote) hasReplied() bool {
	return vote != nil && (vote.State == quorum.Acked || vote.IsPreempted())
}

// missingForGrace returns a number of further replies that is at most that needed for a majority or for the level.
func (r *Request) missingForGrace() int {
	missing := quorum.Majority(len(r.Quorum().Indexes[0]))
	for i := range r.Votes {
		if r.Votes[i].hasReplied() {
			missing--
		}
	}
	return min(max(1, missing), r.missing())
}

// noteReply starts the grace period if the given vote completes a majority.
func (r *Request) noteReply(vote *Vote) {
	hasReplied := func(member int) bool { return r.VoteOf(member).hasReplied() }
	if r.hasGrace && r.majority == nil && r.Quorum().HasMajority(hasReplied) {
		now := time.Now()
		r.majority = &majority{at: now, took: now.Sub(vote.sent)}
		r.inbox.majority.Store(r.majority)
	}
}

// timeoutOf returns how long after the start of its call a replica becomes silent, and whether a grace period has
// shortened that time.
func (r *Request) timeoutOf(vote *Vote) (timeout time.Duration, isShort bool) {
	s := r.sender
	full := kv.DefaultSilence + max(r.TransferTime, vote.TransferTime)
	timeout = full
	switch {
	case !r.hasGrace || vote.IsBystander:
	case r.majority != nil:
		timeout = r.majority.graceStart(vote.sent).Sub(vote.sent) + s.lateness.grace(vote.ID, r.majority.took, r.isPing)
	case vote.IsArbiter && r.canSpare(vote): // it is asked alone, so this node's disk stands for the majority
		timeout = s.lateness.grace(vote.ID, slowFactor*s.writeTimes.of(r.Self), false)
	}
	return min(timeout, full), timeout < full
}

// canSpare reports whether the available members form a majority without the given one.
func (r *Request) canSpare(vote *Vote) bool {
	q := quorum.Rule{View: r.view, Level: r.Level, Read: r.read} // Quorum could change votes while the request waits
	return q.HasMajority(func(member int) bool { return q.Members[member].ID != vote.ID && q.CanAsk(member) })
}

// NeedsSkippedArbiter reports whether a further round can meet the level with an arbiter that has merely exceeded its
// grace period. Another member has then failed since the arbiter was skipped.
func (r *Request) NeedsSkippedArbiter() bool {
	isSkipped := func(vote Vote) bool {
		return vote.IsArbiter && vote.State == quorum.Silent && time.Since(vote.sent) < kv.DefaultSilence
	}
	return slices.ContainsFunc(r.Votes, isSkipped) && r.ResultIf(quorum.Pending) == quorum.VoteStalled
}

// observeLag records how long after the majority the reply to a call has arrived.
func (c PendingCall) observeLag(view *quorum.View) {
	var behind, took time.Duration
	if m := c.inbox.majority.Load(); m != nil {
		behind = time.Since(m.graceStart(c.Sent))
		took = m.took
	}
	c.sender.lateness.observeLag(view, c.ID, behind, took)
}
