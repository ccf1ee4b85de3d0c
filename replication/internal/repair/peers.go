package repair

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/seen"
)

const (
	// maxAnswering and maxSilent are how many peers a node asks in one round, of those that answered
	// its last exchange and of those that did not. If each node asked all others, the exchanges would
	// grow with the square of the cluster.
	maxAnswering = 2
	maxSilent    = 8
	// maxUnasked is after how many rounds a peer is asked although it asks by itself: only an exchange
	// that this node begins measures the peer's clock and shows that the peer can be reached.
	// Invariant: less than skewIntervals, with jitter.
	maxUnasked = 5
)

// peers is what this node knows of the others, by id. The Monitor and the Syncer share it.
type peers struct {
	mu   sync.Mutex // guards byID, and all that is in it
	byID map[string]*peer
}

// peer returns the peer with the given id. The caller holds mu.
func (p *peers) peer(id string) *peer {
	if p.byID[id] == nil {
		p.byID[id] = &peer{source: source{isAway: true}}
	}
	return p.byID[id]
}

// peer is what this node knows of one other node.
type peer struct {
	contact
	source
	mismatch mismatch

	// The fields below are what the exchanges have shown.

	status PeerStatus
	seen   *seen.Set // never changed
	lag    lag
	clock  peerClock
	// isSynced: as Members said last.
	isSynced bool
}

// contact records when this node last exchanged status with a peer.
//
// An exchange informs both sides. In each round a node asks the peer that it has not heard of for
// longest, and a random one. Among up to five nodes each hears of every other one once in an
// interval. In larger clusters each hears of four, and gets from them what the others have written.
//
// A member of a roster that was never asked is asked at once, because a node compares its data with
// all of them before it is synced.
type contact struct {
	counts   bool // the peer is in a roster
	isAsking bool // an exchange that this node began is under way
	isUrgent bool // the peer is to be asked out of turn
	// askedAt is when the last exchange ended that this node began, answeredAt when the last one did
	// that the peer answered, and heardAt when the peer last reported its status, asked or not. They
	// are zero if that has not happened yet in this process.
	askedAt, answeredAt, heardAt time.Time
}

// isSilent reports whether the peer did not answer the last exchange.
func (c *contact) isSilent() bool { return c.answeredAt.Before(c.askedAt) }

// isCompared reports whether this node's data was compared with what the peer remembers of it,
// which the first answer shows.
func (c *contact) isCompared() bool { return !c.answeredAt.IsZero() }

// PeerStatus is what is known of a peer since its last exchange with this node.
type PeerStatus struct {
	// At is when the last exchange was, whichever of the two began it.
	At time.Time
	// Origin is the number its process drew at its start.
	Origin uint64
	// RTT is how long the exchange took.
	RTT time.Duration
	// Skew is how far its wall clock is ahead of this node's, 0 if SkewKnown is false: no
	// exchange was quick enough, see maxSkewRTT.
	Skew      time.Duration
	SkewKnown bool
	// Keys is the number of its live keys.
	Keys uint64
	// Behind is how many writes this node knows of now that the peer is not known to have.
	Behind uint64
	// BehindFor is for how long, at least, the peer has lacked one of them; 0 if there is none.
	// While clients write, Behind is hardly ever 0, and BehindFor stays at some seconds.
	BehindFor time.Duration
	// Tombstones is the number of deleted keys whose tombstones it still has.
	Tombstones uint64
	// Pulled and Offered are how far its pull under way has got, in keys, while it is not synced; 0
	// if there is none.
	Pulled, Offered uint64
}

// source is a peer as a source of records.
type source struct {
	// isAway: the peer has not been heard yet, or was cut off from this node since it was.
	isAway bool
	// pending is a set that the peer had seen at pendingSince, in that generation of its data, and
	// that this node has not all of; nil if there is none.
	pending      *seen.Set
	pendingLife  uint64
	pendingSince time.Time
	// isPulled: a pull from the peer was completed since the start of this process, and since this
	// node is a member if it is one.
	isPulled bool
	// isUpToDate: this node has all that the peer had when it was first heard after this node was
	// away, as far as it could be read there.
	isUpToDate bool
	retry      retry
	repair     retry // of pulls for lost records
}

// retry delays the next pull from a source. The zero retry does not.
type retry struct {
	failures  int // since the last complete pull
	nextAt    time.Time
	isPending bool // the pull that failed was for source.pending
}

// delay delays the next pull after one that failed, each time for longer.
func (r *retry) delay(least, most time.Duration) {
	pause := min(least<<min(r.failures, 16), most)
	r.failures++
	r.nextAt = time.Now().Add(pause*3/4 + rand.N(pause/2))
}

// lag measures for how long a peer has been behind. While clients write, each of two healthy nodes
// lacks some write at nearly every moment, but never the same one for long. So lag keeps one seen
// set until the peer has all of it. The zero lag is ready to use.
type lag struct {
	// mark is what this node had seen at the time since, and the peer had not; nil if the peer lacks
	// nothing.
	mark  *seen.Set
	since time.Time
}

// update compares what this node and the peer have seen now. Neither set is changed later.
func (l *lag) update(local, remote *seen.Set, now time.Time) {
	switch {
	case remote == nil || local.Missing(remote) == 0:
		*l = lag{}
	case l.mark == nil || l.mark.Missing(remote) == 0:
		*l = lag{local, now}
	}
}

// duration returns for how long, at least, the peer has lacked something that this node has.
func (l *lag) duration(now time.Time) time.Duration {
	if l.mark == nil {
		return 0
	}
	return now.Sub(l.since)
}

// choosePeers returns the ids of the peers to ask now. If it is not time for a round, these are
// only the urgent ones.
func choosePeers(peers map[string]*peer, now time.Time, isRound bool) []string {
	var ids, answering, silent []string
	for id, p := range peers {
		switch {
		case p.isAsking || now.Sub(p.askedAt) < Interval/2:
		case p.isUrgent || p.counts && p.askedAt.IsZero():
			ids = append(ids, id)
		case !isRound:
		case p.isSilent():
			silent = append(silent, id)
		case now.Sub(p.heardAt) >= Interval/2 || now.Sub(p.askedAt) >= maxUnasked*Interval:
			answering = append(answering, id)
		}
	}
	slices.SortFunc(silent, func(a, b string) int { return peers[a].askedAt.Compare(peers[b].askedAt) })
	slices.SortFunc(answering, func(a, b string) int { return peers[a].heardAt.Compare(peers[b].heardAt) })
	if len(answering) > maxAnswering {
		// The last one is random. Otherwise an event that made all nodes ask the same peer at once would
		// have none of them ask it for long after that.
		random := maxAnswering - 1 + rand.IntN(len(answering)-maxAnswering+1)
		answering = append(answering[:maxAnswering-1], answering[random])
	}
	return slices.Concat(ids, answering, silent[:min(maxSilent, len(silent))])
}
