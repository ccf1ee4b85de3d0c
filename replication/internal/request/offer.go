package request

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
	"github.com/protocol7/snakes/replication/internal/quorum"
)

// openOffers tracks the calls with offers that await a reply. The zero value is ready to use, and it is safe for
// concurrent use.
type openOffers struct {
	mu  sync.Mutex // guards due
	due []time.Time
}

// add records a call whose reply is due at the given time. The caller must call done when the call has finished.
func (o *openOffers) add(due time.Time) (done func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.due = append(o.due, due)
	return func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		i := slices.Index(o.due, due)
		o.due = slices.Delete(o.due, i, i+1)
	}
}

func (o *openOffers) hasOverdue() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.ContainsFunc(o.due, time.Now().After)
}

// OfferCase describes the members and links for the offers of one round. ok is false unless this node is a synced
// member of a roster of three.
//
// An overdue offer makes the members count as unhealthy, because no grace period starts while both peers are silent.
// A partitioned node could otherwise report only unknown outcomes until it has noticed that.
func (s *Sender) OfferCase() (c kv.OfferCase, ok bool) {
	view := s.Members().View()
	if len(view.Others) != 2 || !view.IsMajorityWith(view.Others[0].ID) {
		return c, false
	}
	isBehind := func(m quorum.Member) bool { return !m.Synced || m.WarmingUp || s.Pace(m.ID) != Pace{} }
	return kv.OfferCase{
		IsHealthy: s.CanStartWrite(quorum.LevelAll) && !slices.ContainsFunc(view.Others, isBehind) &&
			!s.offers.hasOverdue(),
		RoundTrip: min(s.Replica.RoundTrip(view.Others[0].ID), s.Replica.RoundTrip(view.Others[1].ID)),
		DiskTime:  s.writeTimes.of(view.Self),
	}, true
}

// isTaken reports whether the outcome of an offered record proves that it has passed its first phase.
func isTaken(err error) bool {
	return err == nil || errors.Is(err, kv.ErrFenced) && !errors.Is(err, kv.ErrDeclined)
}

// isOfferedTo reports whether a node receives the offers of the request.
func (r *Request) isOfferedTo(id string) bool { return id != r.Self && r.began.InForce(id) }

// Takers returns the ids of the peers that have taken the offer of the request. It must be called before the record is
// sent again.
func (r *Request) Takers() (ids []string) {
	for i := range r.Votes {
		if vote := &r.Votes[i]; r.isOfferedTo(vote.ID) && vote.State >= quorum.Acked && isTaken(vote.Err) {
			ids = append(ids, vote.ID)
		}
	}
	return ids
}

// HasOpenOffer reports whether a peer that was sent the offer is in one of the given states.
func (r *Request) HasOpenOffer(states ...quorum.VoteState) bool {
	return slices.ContainsFunc(r.Votes, func(vote Vote) bool {
		return slices.Contains(states, vote.State) && r.isOfferedTo(vote.ID)
	})
}

// CountPromises counts the takers of an offer in the request for its promises.
func (r *Request) CountPromises(takers []string) {
	for _, id := range takers {
		if vote := r.voteByID(id); vote != nil {
			vote.SetResult(nil)
		}
	}
}

// Takers returns the ids of the peers that have counted. They have taken each offer for which IsStored is true.
func (m *Multicall) Takers() (ids []string) {
	for _, l := range m.acked {
		if m.r.isOfferedTo(l.id) {
			ids = append(ids, l.id)
		}
	}
	return ids
}

// sendOffers sends the legs of WriteAll for offered records. answers has the function for each leg, or nil if the leg
// has already failed.
//
// Only the other members are sent the offers. This node and the learners get the records if the first reply has taken
// all of them. Otherwise they count as having declined, and each write sends its record again once it has a taker. A
// record that both peers have declined is therefore stored nowhere.
func (m *Multicall) sendOffers(answers []answerFunc, options WriteOptions) {
	s := m.r.sender
	var peers, held []int
	for i, l := range m.legs {
		switch {
		case answers[i] == nil:
		case m.r.isOfferedTo(l.id):
			peers = append(peers, i)
		default:
			held = append(held, i)
		}
	}
	var once sync.Once
	release := func(areTaken bool) {
		once.Do(func() {
			for _, i := range held {
				s.sendHeld(m.legs[i], areTaken, options, answers[i])
			}
		})
	}
	if len(peers) == 0 {
		release(false)
	}
	for _, i := range peers {
		l := m.legs[i]
		expected := s.Latency(l.id)
		done := s.offers.add(l.sent.Add(expected + s.allowance(m.r.began, diskCall, expected)))
		s.Writer.send(l.id, l.records, options.Until, options.Turn, func(outcomes []kv.Outcome, err error) {
			done()
			isMissed := func(o kv.Outcome) bool { return !isTaken(o.Err) }
			release(err == nil && l.positions == nil && !slices.ContainsFunc(outcomes, isMissed))
			answers[i](outcomes, err)
		})
	}
}

// sendHeld sends a leg that has waited for the first reply to its offers, or declines its records.
func (s *Sender) sendHeld(l *leg, areTaken bool, options WriteOptions, answer answerFunc) {
	if !areTaken {
		answer(slices.Repeat([]kv.Outcome{{Err: kv.ErrDeclined}}, len(l.records)), nil)
		return
	}
	records := slices.Clone(l.records)
	for i := range records {
		records[i].Offer = nil
	}
	if s.IsSelf(l.id) && !s.Writer.admit(records...) {
		answer(nil, kv.ErrQueueFull)
		return
	}
	s.Writer.send(l.id, records, options.Until, options.Turn, answer)
}
