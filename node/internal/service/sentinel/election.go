package sentinel

import (
	"context"
	"time"
)

const (
	// surveyInterval is how long a survey's confirmation of a choice stays valid. It limits how
	// long a node that missed an election keeps returning the previous master.
	surveyInterval = time.Second
	// maxRounds limits a lookup while the choice keeps changing. A failover normally takes two
	// rounds.
	maxRounds = 6
)

// lookup is the outcome of one search for the master.
type lookup struct {
	number uint64
	master Member
	err    error
}

// Master returns the member that clients should use, and elects one if necessary. It takes one
// round trip if the master responds, and about a second if the master has just become unresponsive.
// The error is ErrNoMajority or ErrNoMaster.
//
// Concurrent calls share a lookup, but never one that started before the call, because a client
// usually asks after its connection to the master has failed.
func (e *Elector) Master() (Member, error) {
	startedBefore := e.lookups.Load()
	e.turn <- struct{}{}
	defer func() { <-e.turn }()
	if e.last.number <= startedBefore {
		e.last.number = e.lookups.Add(1)
		e.last.master, e.last.err = e.findMaster()
	}
	return e.last.master, e.last.err
}

// findMaster implements the protocol in the package comment. The caller holds e.turn.
func (e *Elector) findMaster() (Member, error) {
	members := e.cfg.Members() // runSurvey marks unresponsive members, so later rounds skip them
	hasElected := false
	for range maxRounds {
		if !hasMajority(members) {
			return Member{}, ErrNoMajority
		}
		chosen := e.current()
		s := survey{
			chosen:         chosen,
			master:         e.probe(context.Background(), members, chosen),
			isAnnouncement: hasElected,
		}
		if !s.isMasterReady() || time.Since(e.confirmedAt) >= surveyInterval {
			e.runSurvey(&s, members)
			e.confirmedAt = time.Time{}
		}
		switch {
		case !hasMajority(members):
			return Member{}, ErrNoMajority
		case e.current() != chosen: // another node has held an election
		case s.keepsMaster() && find(members, chosen.ID).Address != "":
			if e.confirmedAt.IsZero() {
				e.confirmedAt = time.Now()
			}
			return find(members, chosen.ID), nil
		case s.best().Health == Unavailable:
			return Member{}, ErrNoMaster
		default:
			e.elect(&s, members)
			hasElected = true
		}
	}
	return Member{}, ErrNoMaster
}

// elect makes the best candidate of a survey the master, unless the choice has changed since.
func (e *Elector) elect(s *survey, members []Member) {
	best := s.best()
	e.mu.Lock()
	isCurrent := e.choice == s.chosen
	if isCurrent {
		e.choice = choice{Epoch: s.chosen.Epoch + 1, ID: best.id, Term: best.Term, Replaced: s.chosen.Term}
	}
	e.mu.Unlock()
	if isCurrent && best.id != s.chosen.ID {
		e.cfg.Log.Info("elected a master for Sentinel clients",
			"address", find(members, best.id).Address, "id", best.id, "epoch", s.chosen.Epoch+1)
	}
}

// survey collects the responses of the members to a choice.
type survey struct {
	chosen choice
	// isAnnouncement makes the survey wait for all members, so that it finds a concurrent election.
	isAnnouncement bool
	master         status // zero if nobody has reached the master
	candidates     []candidate
}

// candidate is a member that responded to a survey.
type candidate struct {
	id string
	status
	termStart time.Time // by the monotonic clock of this node
	isFar     bool      // set by survey.best
}

// isBetterThan prefers higher health, then a member that is not far, then greater seniority, then the
// lower ID.
func (c candidate) isBetterThan(other candidate) bool {
	switch {
	case c.Health != other.Health:
		return c.Health > other.Health
	case c.isFar != other.isFar:
		return other.isFar
	case !c.termStart.Equal(other.termStart):
		return c.termStart.Before(other.termStart)
	}
	return c.id < other.id
}

// best returns the best candidate, or the zero candidate if no member can serve.
func (s *survey) best() (best candidate) {
	for _, c := range s.candidates {
		c.isFar = s.isFar(c.status)
		if c.isBetterThan(best) {
			best = c
		}
	}
	return best
}

func (s *survey) isMasterReady() bool {
	return s.master.Term == s.chosen.Term && s.master.Health == Ready
}

// keepsMaster reports whether the master is still in its term, can serve, and is as healthy as any
// candidate.
func (s *survey) keepsMaster() bool {
	return s.master.Term == s.chosen.Term && s.master.Health >= max(Degraded, s.best().Health)
}

// add records the response of a member.
func (s *survey) add(id string, res response, receivedAt time.Time) {
	c := candidate{id: id, status: res.Self, termStart: receivedAt.Add(-res.Self.Seniority)}
	s.candidates = append(s.candidates, c)
	if id == s.chosen.ID {
		s.master = res.Self
	} else if s.master == (status{}) {
		s.master = res.Master
	}
}

// runSurvey sends the choice to all live members and records their responses in s. It clears Live
// for those that fail to respond. If the master is ready, it usually waits only for a majority. The
// remaining requests then finish in the background, within surveyTimeout.
func (e *Elector) runSurvey(s *survey, members []Member) {
	type outcome struct {
		member     *Member
		res        response
		err        error
		receivedAt time.Time
	}
	outcomes := make(chan outcome, len(members))
	req := request{Choice: s.chosen, Probe: s.master == status{}}
	pending := 0
	present := 0
	for i, m := range members {
		timeout := surveyTimeout
		if m.ID == s.chosen.ID {
			timeout = probeTimeout
		}
		if m.Live {
			pending++
			go func() {
				res, err := e.exchange(context.Background(), m.ID, req, timeout)
				outcomes <- outcome{&members[i], res, err, time.Now()}
			}()
		}
	}
	for ; pending > 0; pending-- {
		if !s.isAnnouncement && s.isMasterReady() && present > len(members)/2 {
			return
		}
		o := <-outcomes
		if o.err != nil {
			o.member.Live = false
		} else {
			present++
			s.add(o.member.ID, o.res, o.receivedAt)
		}
	}
}
