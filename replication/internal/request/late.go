package request

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/replication/internal/quorum"
)

const (
	// lateBy is how much longer than usual a late reply takes. It is a little less than the shortest
	// retransmission timeout of TCP.
	lateBy = 150 * time.Millisecond
	// Each late reply adds one to the score of a member, and each other reply multiplies the score by
	// scoreDecay. A member therefore reaches lateScore with three late replies in close succession, or
	// if one in fifty is late.
	scoreDecay = 1 - 1.0/128
	lateScore  = 2.5
	// skipFor is how long after its last late reply a member counts as often late.
	skipFor = 30 * time.Second
	// A member with suspectScore, which two late replies reach, is skipped for suspectFor. The writes in that
	// time show whether it is often late, without delaying their clients.
	suspectScore = 1.8
	suspectFor   = 2 * time.Second
	// maxLateInRow is the number of consecutive late replies after which their latency is the usual one.
	maxLateInRow = 2
)

// callKind separates the calls that wait for a disk from those that do not.
type callKind int

const (
	lookupCall callKind = iota // also a status exchange
	writeCall
)

// lateness finds the members whose replies are often late, for example because their link loses packets.
// The default level does not wait for them.
//
// A member that is always slow is not late. It may be distant or overloaded, and an overloaded member
// would fall further behind if plain writes stopped waiting for it. Commits skip it too, see lag.go. The
// zero value is ready to use, and it is safe for concurrent use.
type lateness struct {
	often atomic.Pointer[[]string] // the ids of the members that are often late

	mu      sync.Mutex // guards the fields below, and orders changes of often
	byID    map[string]*punctuality
	awaited []string // see Sender.SetAwaited
}

// punctuality is the history of the replies of one member.
type punctuality struct {
	usual     [writeCall + 1]usualLatency
	score     float64
	lateAt    time.Time // when the last late reply arrived
	skipUntil time.Time
	lag       lag
}

// usualLatency is the latency of the last reply that was not late.
type usualLatency struct {
	took      time.Duration
	isKnown   bool
	lateInRow int
}

// add records a reply that has just arrived, and reports whether it raised the score.
func (p *punctuality) add(kind callKind, took time.Duration, now time.Time) (isLate bool) {
	usual := &p.usual[kind]
	switch {
	case !usual.isKnown || took < usual.took+lateBy:
	case now.Add(-took).Before(p.lateAt): // the same stall has delayed an earlier reply
		return false
	case usual.lateInRow < maxLateInRow:
		usual.lateInRow++
		p.lateAt = now
		p.score++
		return true
	}
	*usual = usualLatency{took: took, isKnown: true}
	p.score *= scoreDecay
	return false
}

// skipTime returns how long the member is skipped after a late reply of the given kind.
func (p *punctuality) skipTime(kind callKind) time.Duration {
	switch {
	case p.score >= lateScore:
		return skipFor
	case p.score >= suspectScore && p.usual[kind].lateInRow == 1: // otherwise it may have become slow
		return suspectFor
	}
	return 0
}

// of returns the history of a member, and creates it if necessary. The caller holds l.mu.
func (l *lateness) of(id string) *punctuality {
	p := l.byID[id]
	if p == nil {
		if l.byID == nil {
			l.byID = make(map[string]*punctuality)
		}
		p = new(punctuality)
		l.byID[id] = p
	}
	return p
}

// observe records the latency of a call to a peer that has just succeeded.
func (l *lateness) observe(view *quorum.View, id string, kind callKind, took time.Duration) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	p := l.of(id)
	p.lag.noteReply(kind, now)
	ids := l.ids()
	if p.add(kind, took, now) && p.skipTime(kind) > 0 && l.standsOut(view, p) {
		if until := now.Add(p.skipTime(kind)); until.After(p.skipUntil) {
			p.skipUntil = until
		}
		if !slices.Contains(ids, id) {
			l.often.Store(new(append(slices.Clone(ids), id)))
		}
		return
	}
	hasRecovered := func(id string) bool { return now.After(l.byID[id].skipUntil) }
	if slices.ContainsFunc(ids, hasRecovered) {
		l.often.Store(new(slices.DeleteFunc(slices.Clone(ids), hasRecovered)))
	}
}

// standsOut reports whether p is late much more often than a majority. If all peers are late,
// this node or its own link is the cause. The caller holds l.mu.
func (l *lateness) standsOut(view *quorum.View, p *punctuality) bool {
	return view.HasMajority(func(i int) bool {
		other := l.byID[view.Members[i].ID]
		return view.Members[i].Live && (other == nil || slowFactor*other.score <= p.score)
	})
}

// ids returns the members that are often late. The caller must not modify the result.
func (l *lateness) ids() []string {
	if ids := l.often.Load(); ids != nil {
		return *ids
	}
	return nil
}

// OftenLate returns the ids of the members that the default level does not wait for, because their replies
// are often late. The caller must not modify the result.
func (s *Sender) OftenLate() []string { return s.lateness.ids() }

// ObserveLookup records the latency of a lookup that a member has just responded to.
func (s *Sender) ObserveLookup(id string, sent time.Time) {
	s.lateness.observe(s.Members().View(), id, lookupCall, time.Since(sent))
}
