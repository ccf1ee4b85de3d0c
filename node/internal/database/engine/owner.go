package engine

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/replication"
)

// This file decides whether nodes compete for a database, and which of them becomes its owner.

const (
	// competitionTime is how long a node competes after it has last seen the clients of another node.
	competitionTime = time.Second
	// A node appoints itself after minRivalRounds on the heads of other nodes, once those have served minRivalClients
	// or have taken minRivalTime. The busiest node therefore usually comes first.
	minRivalRounds  = 4
	minRivalClients = 32
	minRivalTime    = 250 * time.Millisecond
	// minBusyCommits is the number of commits for clients, each within competitionTime of the last, after which a
	// member appoints itself without a rival. Other nodes then forward their first write.
	minBusyCommits = 16
	// minCrowd is the number of recent writers from which one collision is enough, because each turn takes long.
	minCrowd = 3
	// ownershipTime is how long an ownership stays in the head after its last use or its last mark, and resultTime
	// how long the results in a mark do.
	ownershipTime = 2 * replication.RequestTimeout
	resultTime    = replication.RequestTimeout
	// maxMarks limits the marks of an ownership, which gets a new one with each restart of a node.
	maxMarks = 128
	// An owner is far if its round trip to a majority exceeds that of another member by at least minFar, and by a
	// factor of farFactor.
	minFar    = 2 * time.Millisecond
	farFactor = 2
	// replacedTime is how long a node that was replaced as the owner replaces no other one that responds. Otherwise the
	// ownership would circulate if its load makes any node slow, or return to a node that is near but slow.
	replacedTime = 30 * time.Second
)

func randomID() uint64 { return 1 + rand.Uint64N(math.MaxUint64) }

// isActive reports whether there is an owner that has served clients shortly before the given stamp.
func isActive(o *head.Ownership, stamp int64) bool {
	return o.Term != 0 && time.Duration(stamp-o.Stamp) < competitionTime
}

// expireOwnership removes what no node can need any more at the given stamp. With a wrong clock that happens too early,
// which can only leave an outcome unknown.
func expireOwnership(o *head.Ownership, stamp int64) {
	isRecent := func(m head.Mark) bool { return time.Duration(stamp-m.Stamp) <= ownershipTime }
	if time.Duration(stamp-o.Stamp) > ownershipTime || len(o.Marks) > 0 && !slices.ContainsFunc(o.Marks, isRecent) {
		*o = head.Ownership{}
	}
	for _, m := range o.Marks {
		if m.Results != nil && time.Duration(stamp-m.Stamp) > resultTime {
			m.Results = nil
			o.SetMark(m)
		}
	}
}

// canOwn reports whether a node may be the owner, as far as this node knows.
func canOwn(view *replication.View, id string) bool {
	m, _ := view.Member(id)
	return view.InForce(id) && m.Live && m.Synced && !m.Draining && !m.WarmingUp
}

// competition is what a lane knows about the clients of other nodes.
type competition struct {
	// since and rivalAt are when the lane first and last had evidence of such clients. rounds and clients count its
	// own work on the heads of other nodes meanwhile.
	since, rivalAt  time.Time
	rounds, clients int
	appointedAt     time.Time
	// commits counts towards minBusyCommits. committedAt is the time of the last one.
	commits     int
	committedAt time.Time
	// hasForwarded is set until the next round, whose base may have only this node's transactions.
	hasForwarded bool
	// unfitTerm is the term of an owner that this node should replace, see isBehind and isFar.
	unfitTerm uint64
	// ownedAt is when this node last finished a round as the owner, and replacedAt when another one took its place.
	ownedAt, replacedAt time.Time
	// latest and previous are the last two processes whose clients the lane has served.
	latest, previous source
}

type source struct {
	origin uint64
	at     time.Time
}

// beginRound ends a competition without recent evidence. The time that a round waits for its turn does not count.
func (c *competition) beginRound() {
	if time.Since(c.rivalAt) >= competitionTime {
		c.rounds = 0
		c.clients = 0
	}
	if time.Since(c.committedAt) >= competitionTime {
		c.commits = 0
	}
}

func (c *competition) isCompeting() bool { return c.rounds > 0 }

// mayAppoint reports whether the competition has reached a multiple of the thresholds for an appointment.
func (r *round) mayAppoint(multiple int) bool {
	c := r.competition
	isCrowded := r.hasCollided && len(r.base.Handovers) >= minCrowd
	if isCrowded && c.rounds >= multiple-1 && slices.ContainsFunc(r.queue, (*request).isPortable) {
		return true
	}
	isStarving := func(q *request) bool { return q.isPortable() && time.Since(q.arrival) >= competitionTime }
	if r.base.Writer != r.pass.next.Writer && slices.ContainsFunc(r.queue, isStarving) {
		return true
	}
	return c.rounds >= minRivalRounds &&
		(c.clients >= multiple*minRivalClients || c.rivalAt.Sub(c.since) >= time.Duration(multiple)*minRivalTime)
}

// noteRival records a head of another node, and the number of clients that a round has served on it.
func (c *competition) noteRival(clients int) {
	c.rivalAt = time.Now()
	if c.rounds == 0 {
		c.since = c.rivalAt
	}
	c.rounds++
	c.clients += clients
}

// noteBatch records that the lane sends a batch to another owner.
func (c *competition) noteBatch() {
	if time.Since(c.ownedAt) < competitionTime {
		c.replacedAt = time.Now()
	}
}

// noteResponse records a batch that the owner has run. isShared is set if it has other clients.
func (c *competition) noteResponse(isShared bool) {
	c.hasForwarded = true
	c.rivalAt = time.Time{}
	if isShared {
		c.rivalAt = time.Now()
	}
}

// noteSource records that the lane serves the clients of a process, and reports whether it has recently served those
// of another one.
func (c *competition) noteSource(origin uint64) (isShared bool) {
	if c.latest.origin != origin {
		c.previous = c.latest
	}
	c.latest = source{origin, time.Now()}
	return c.isServingOthers()
}

// isServingOthers reports whether the lane has recently served the clients of several processes.
func (c *competition) isServingOthers() bool { return time.Since(c.previous.at) < competitionTime }

// noteOwnership updates the competition and the owner after a round that has succeeded.
func (l *lane) noteOwnership(r *round) {
	l.forwarding.ownership = l.committed.Ownership
	if r.pass.hasAppointed {
		l.competition.appointedAt = time.Now()
	}
	if l.committed.Ownership.Owner == l.cfg.Replica.Members.View().Self {
		l.competition.ownedAt = time.Now()
	}
	isRivalHead := r.isNewHead && r.base.Writer != l.cfg.Replica.Origin() && !l.competition.hasForwarded
	l.competition.hasForwarded = false
	clients := r.countPortable()
	if clients == 0 {
		return
	}
	l.competition.noteSource(l.cfg.Replica.Origin())
	if r.pass.writes {
		l.competition.commits++
		l.competition.committedAt = time.Now()
	}
	if isRivalHead {
		l.competition.noteRival(clients)
	}
}

// countPortable returns the number of this node's requests in the pass that another node could have run.
func (r *round) countPortable() (clients int) {
	for _, p := range r.pass.progress {
		if p.request.isPortable() {
			clients++
		}
	}
	return clients
}

// updateOwnership maintains the ownership in the next head, and appoints an owner if one is needed.
func (r *round) updateOwnership() {
	next := r.pass.next
	o := &next.Ownership
	expireOwnership(o, next.Stamp)
	if o.Owner == r.cfg.Replica.Members.View().Self && r.countPortable() > 0 {
		o.Stamp = next.Stamp
	}
	owner := r.chooseOwner(o)
	if owner == "" {
		return
	}
	if o.ID == 0 || len(o.Marks) >= maxMarks {
		*o = head.Ownership{ID: randomID()}
	}
	o.Term = randomID()
	o.Owner = owner
	o.Stamp = next.Stamp
	r.pass.hasAppointed = true
}

// chooseOwner returns the node to appoint, or "".
func (r *round) chooseOwner(o *head.Ownership) string {
	c := r.competition
	view := r.cfg.Replica.Members.View()
	if c.commits >= minBusyCommits && !isActive(o, r.pass.next.Stamp) && canOwn(view, view.Self) {
		return view.Self
	}
	isOwnerUnfit := o.Term != 0 && o.Term == c.unfitTerm
	if !isOwnerUnfit && !r.mayAppoint(1) {
		return ""
	}
	// Two nodes that cannot reach each other must not replace each other with every commit.
	if o.Term != 0 && (canOwn(view, o.Owner) && !isOwnerUnfit || time.Since(c.appointedAt) < competitionTime) {
		return ""
	}
	if !canOwn(view, view.Self) { // a replica chooses only if no member with clients has been faster
		return cmp.Or(
			r.nearestCandidate(view, func(m replication.Member) bool { return isOwnerUnfit && m.FastReads }),
			r.nearestCandidate(view, func(replication.Member) bool { return isOwnerUnfit || r.mayAppoint(2) }))
	}
	// An unfit owner is replaced by this node itself, because otherwise two far members would take turns.
	self, _ := view.Member(view.Self)
	isWarmer := func(m replication.Member) bool { return self.Cold && !m.Cold && m.ID != o.Owner && !isOwnerUnfit }
	return cmp.Or(r.nearestCandidate(view, isWarmer), view.Self)
}

// nearestCandidate returns the nearest other member that could be the owner and satisfies accepts, or "".
func (r *round) nearestCandidate(view *replication.View, accepts func(replication.Member) bool) (nearest string) {
	latency := r.cfg.Coordinator.Latency // unlike the distance, it follows a link that has become slower
	for _, m := range view.Others {
		pace := r.cfg.Coordinator.Pace(m.ID)
		isBehind := pace.IsLagging || pace.IsAwaited || pace.IsSilent
		isCandidate := accepts(m) && canOwn(view, m.ID) && !isBehind
		if isCandidate && (nearest == "" || latency(m.ID) < latency(nearest)) {
			nearest = m.ID
		}
	}
	return nearest
}

// mayReplace reports whether this node may replace an owner that responds, see replacedTime.
func (c *competition) mayReplace() bool { return time.Since(c.replacedAt) >= replacedTime }

// isBehind reports whether an owner keeps up so badly that it should be replaced before it gets another batch.
func (l *lane) isBehind(owner string) bool {
	c := l.cfg.Coordinator
	pace := c.Pace(owner)
	view := l.cfg.Replica.Members.View()
	// A healthy owner is awaited too if this node's own pull from it is slow. No other member is much faster then.
	isFaster := func(m replication.Member) bool {
		return m.Live && !m.Replica && farFactor*c.Latency(m.ID) < c.Latency(owner)
	}
	isSlow := pace.IsLagging && !isWarmingFromReads(view, owner) || hasSlowerDisk(view, owner)
	return isSlow && l.competition.mayReplace() || pace.IsAwaited && slices.ContainsFunc(view.Others, isFaster)
}

// hasSlowerDisk reports whether an owner reads much more slowly than the successor that this node would appoint. The
// pace does not show that, because a node that forwards all its transactions sends nothing to the owner's disk.
func hasSlowerDisk(view *replication.View, owner string) bool {
	if m, _ := view.Member(owner); !m.SlowReads {
		return false
	}
	if self, _ := view.Member(view.Self); canOwn(view, view.Self) {
		return self.FastReads
	}
	isFast := func(m replication.Member) bool { return m.FastReads && canOwn(view, m.ID) }
	return slices.ContainsFunc(view.Others, isFast)
}

// isWarmingFromReads reports whether an owner is busy reading uncached files, which this node would have to read too.
// Those reads fill the page cache of the owner, so a successor would be even slower. On a busy machine, they also delay
// the lookups of the owner, so its pace does not show the cause.
func isWarmingFromReads(view *replication.View, owner string) bool {
	m, _ := view.Member(owner)
	self, _ := view.Member(view.Self)
	return m.Reading && m.Disk == "" && (self.Cold || !canOwn(view, view.Self))
}

// isFar reports whether a member with the given distance from a majority should leave the ownership to this node.
func (l *lane) isFar(distance time.Duration) bool {
	if distance < minFar {
		return false
	}
	view := l.cfg.Replica.Members.View()
	own := l.cfg.Distance(view.Self)
	return own > 0 && distance >= max(own+minFar, farFactor*own) && canOwn(view, view.Self)
}
