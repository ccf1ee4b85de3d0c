package repair

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/quorum"
	"github.com/protocol7/snakes/replication/seen"
)

const (
	// maxAnswering and maxSilent limit how many peers a node contacts per round, among those that
	// did and did not respond to their last exchange. If every node contacted all others, the
	// traffic would grow quadratically with the cluster size.
	maxAnswering = 2
	maxSilent    = 8
	// maxSilentReplicas is maxSilent for replicas, which have limits of their own so that any number of
	// them cannot crowd out the members.
	maxSilentReplicas = 2
	// maxUnasked is the number of rounds after which this node starts an exchange with a peer even
	// if that peer keeps starting its own. Only an outgoing exchange measures the peer's clock and
	// proves that the peer is reachable. Invariant: even with jitter, it is less than
	// skewIntervals.
	maxUnasked = 5
	// staleClock is the age at which a measurement of a clock is repeated before it becomes invalid.
	staleClock = (skewIntervals - 3) * Interval
)

// peers is the table of per-peer state, by node id. The Monitor and the Syncer share it.
type peers struct {
	mu   sync.Mutex // guards byID and all its entries
	byID map[string]*peer
}

// peer returns the entry for id, and creates it if necessary. The caller holds mu.
func (p *peers) peer(id string) *peer {
	if p.byID[id] == nil {
		p.byID[id] = &peer{isAway: true}
	}
	return p.byID[id]
}

// peer is this node's state for one other node.
type peer struct {
	contact
	source
	mismatch mismatch
	// matchedOrigin is the last process of the peer that has had the same records as this node, or 0.
	matchedOrigin uint64

	// The fields below hold the results of exchanges.

	status   PeerStatus
	seen     *seen.Set // the last reported seen set; replaced, never modified
	lag      lag
	clock    peerClock
	distance distance
	// isSynced is Member.Synced as of the Monitor's last check.
	isSynced bool
}

// contact records when this node last exchanged status with a peer, which determines the peers to
// contact next; see choosePeers.
//
// An exchange informs both sides. In each round, a node contacts the peer that it has not heard
// from for the longest time, and a random one. In a cluster of up to five nodes, each node
// therefore hears from every other once per interval. In a larger cluster it hears from four, and
// learns of the remaining nodes' writes through them. Replicas are chosen separately, one per round,
// and a replica contacts only one member per round.
//
// A roster member that was never contacted is contacted immediately, because a node must check its
// data against all live members before it is synced; see Monitor.RollbackChecked.
type contact struct {
	counts    bool // whether the peer is in a roster
	isReplica bool // whether the peer is a replica
	isAsking  bool // whether an outgoing exchange is in flight
	isUrgent  bool // whether to contact the peer before the next round
	// askedAt is when the last outgoing exchange finished, and answeredAt when the last successful
	// one did. heardAt is when the peer last reported its status, in an exchange in either
	// direction. Each is zero until that first happens in this process.
	askedAt, answeredAt, heardAt time.Time
}

// isSilent reports whether the last outgoing exchange failed.
func (c *contact) isSilent() bool { return c.answeredAt.Before(c.askedAt) }

// mayAsk reports whether another outgoing exchange may start.
func (c *contact) mayAsk(now time.Time) bool { return !c.isAsking && now.Sub(c.askedAt) >= Interval/2 }

// isCompared reports whether this node has checked its data against its earlier reports to the
// peer. The first successful exchange performs that check.
func (c *contact) isCompared() bool { return !c.answeredAt.IsZero() }

// PeerStatus is the state of a peer as of its last exchange with this node.
type PeerStatus struct {
	// At is the time of the last exchange in either direction.
	At time.Time
	// Origin is the random number that the peer's process generated at startup.
	Origin uint64
	// RTT is the round-trip time of the last outgoing exchange.
	RTT time.Duration
	// Skew is how far the peer's wall clock is ahead of this node's. It is only valid if SkewKnown
	// is true, which requires an exchange within maxSkewRTT.
	Skew      time.Duration
	SkewKnown bool
	// Keys is the peer's number of live keys.
	Keys uint64
	// Behind is the number of writes that this node has seen and the peer is not known to have.
	Behind uint64
	// BehindFor is a lower bound on how long the peer has lacked one of those writes, or 0 if it
	// lacks none. While clients write, Behind is rarely 0, but BehindFor stays at a few seconds.
	BehindFor time.Duration
	// Tombstones is the peer's number of tombstones.
	Tombstones uint64
	// Pulled and Offered are the progress, in keys, of the peer's current pull while it is not
	// synced. They are 0 if there is no such pull.
	Pulled, Offered uint64
}

// source is the Syncer's state for pulls from one peer.
type source struct {
	// isAway is true until the peer has reported its status while synced, and again after either
	// node was absent.
	isAway bool
	// pending is a seen set of the peer with writes that this node lacks, or nil. The peer reported
	// it at pendingSince, in generation pendingGeneration.
	pending           *seen.Set
	pendingGeneration uint64
	pendingSince      time.Time
	// isPulled is true if this process has completed a pull from the peer. It is reset when this
	// node's membership changes.
	isPulled bool
	// wasMember is true if the peer was in the roster in force when the last complete pull started.
	wasMember bool
	// isUpToDate is true if this node has all readable records that the peer had at their first
	// contact after this node's last absence.
	isUpToDate bool
	retry      retry // backoff for pulls of missing writes
	repair     retry // backoff for pulls of lost records
}

// retry is the backoff state for pulls from one peer. The zero retry causes no delay.
type retry struct {
	failures  int // since the last complete pull
	nextAt    time.Time
	isPending bool // whether the failed pull was for source.pending
}

// delay schedules the next attempt after a failure, with exponential backoff and jitter.
func (r *retry) delay(least, most time.Duration) {
	pause := min(least<<min(r.failures, 16), most)
	r.failures++
	r.nextAt = time.Now().Add(pause*3/4 + rand.N(pause/2))
}

// lag measures how long a peer has been behind. While clients write, a healthy peer lacks some
// write at almost every moment, but never the same write for long. lag therefore keeps one seen set
// until the peer has all of it. The zero lag is ready to use.
type lag struct {
	// mark is this node's seen set at the time since, of which the peer still lacks a part. It is
	// nil if the peer lacks nothing.
	mark  *seen.Set
	since time.Time
}

// update compares the current seen sets of this node and the peer. Neither may be modified
// afterwards.
func (l *lag) update(local, remote *seen.Set, now time.Time) {
	switch {
	case remote == nil || local.Missing(remote) == 0:
		*l = lag{}
	case l.mark == nil || l.mark.Missing(remote) == 0:
		*l = lag{local, now}
	}
}

// duration returns a lower bound on how long the peer has lacked a write that this node has.
func (l *lag) duration(now time.Time) time.Duration {
	if l.mark == nil {
		return 0
	}
	return now.Sub(l.since)
}

// choosePeers returns the ids of the peers to start an exchange with now. Between rounds, it
// returns only urgent peers and members that were never contacted. It skips peers that were
// contacted within the last half interval. isReplica is true if this node is a replica.
func choosePeers(peers map[string]*peer, now time.Time, isRound, isReplica bool) []string {
	var ids []string
	var replicas, others candidates
	for id, p := range peers {
		group := &others
		if p.isReplica {
			group = &replicas
		}
		switch {
		case !p.mayAsk(now):
		case p.isUrgent || p.counts && p.askedAt.IsZero():
			ids = append(ids, id)
		case !isRound:
		case p.isSilent():
			group.silent = append(group.silent, id)
		case now.Sub(p.heardAt) >= Interval/2 || now.Sub(p.askedAt) >= maxUnasked*Interval:
			group.answering = append(group.answering, id)
		}
	}
	answering := maxAnswering
	if isReplica {
		answering = 1
	}
	return slices.Concat(ids, others.choose(peers, answering, maxSilent), replicas.choose(peers, 1, maxSilentReplicas))
}

// candidates are the peers that are due, by whether they responded to their last exchange.
type candidates struct{ answering, silent []string }

// choose returns at most the given numbers of candidates, preferring those without recent contact.
func (c candidates) choose(peers map[string]*peer, answering, silent int) []string {
	slices.SortFunc(c.silent, func(a, b string) int { return peers[a].askedAt.Compare(peers[b].askedAt) })
	slices.SortFunc(c.answering, func(a, b string) int { return peers[a].heardAt.Compare(peers[b].heardAt) })
	if last := answering - 1; last > 0 && len(c.answering) > answering {
		// Choose the last peer at random. Otherwise, after an event that made all nodes contact the
		// same peer at the same time, none of them would contact it again for a long time.
		c.answering[last] = c.answering[last+rand.IntN(len(c.answering)-last)]
	}
	return slices.Concat(c.answering[:min(answering, len(c.answering))], c.silent[:min(silent, len(c.silent))])
}

// appendStaleClocks appends the members that must be contacted so that the clocks of a majority stay
// measured, without which the expiry margin is at its maximum. It keeps to the same members, because
// repeated measurements are more precise.
func appendStaleClocks(ids []string, peers map[string]*peer, now time.Time) []string {
	var members []string
	total := 0
	for id, p := range peers {
		if p.counts {
			total++
			if !p.isSilent() {
				members = append(members, id)
			}
		}
	}
	slices.SortFunc(members, func(a, b string) int { return peers[b].answeredAt.Compare(peers[a].answeredAt) })
	for _, id := range members[:min(len(members), quorum.Majority(total+1))] {
		p := peers[id]
		if p.mayAsk(now) && now.Sub(p.answeredAt) >= staleClock && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}
