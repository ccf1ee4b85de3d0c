package pubsub

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// hedgeAfter is how long a survey waits for the members that it has chosen before it also asks
	// the others.
	hedgeAfter = 200 * time.Millisecond
	// The pause between two surveys is pausePerRequest for each peer that a majority needs, within
	// these bounds. With up to 31 members, a node therefore sends at most ten requests per second.
	minSurveyPause  = 500 * time.Millisecond
	maxSurveyPause  = 1500 * time.Millisecond
	pausePerRequest = 125 * time.Millisecond
)

// survey is the result of asking members for their positions.
type survey struct {
	started   time.Time
	positions map[uint64]uint64    // the highest position of each origin
	startedBy map[string]time.Time // for each peer that responded, a time at which it was running
}

func newSurvey() survey {
	return survey{started: time.Now(), positions: make(map[uint64]uint64), startedBy: make(map[string]time.Time)}
}

// add records the answer of a peer.
func (s *survey) add(a answer) {
	s.startedBy[a.from] = a.arrived.Add(-a.Uptime)
	for origin, position := range a.Positions {
		s.positions[origin] = max(s.positions[origin], position)
	}
}

// witnesses returns the peers that have responded and were already running at the given time.
func (s *survey) witnesses(since time.Time) (ids []string) {
	for id, startedBy := range s.startedBy {
		if !startedBy.After(since) {
			ids = append(ids, id)
		}
	}
	return ids
}

// surveyPause returns the pause between two surveys.
func surveyPause(view *View) time.Duration {
	if len(view.Rosters) == 0 {
		return minSurveyPause
	}
	return min(max(time.Duration(len(view.Rosters[0])/2)*pausePerRequest, minSurveyPause), maxSurveyPause)
}

// surveyAll asks all live peers except replicas for their positions.
func (h *Hub) surveyAll(ctx context.Context, timeout time.Duration) survey {
	s := newSurvey()
	for _, a := range h.askPeers(ctx, h.cfg.View().Peers, query{Subject: askPositions}, timeout) {
		s.add(a)
	}
	return s
}

// surveyQuorum asks as few members as can renew l, chosen at random. If they are late or their answers
// are not enough, it asks the other members too. It returns once it has enough answers.
func (h *Hub) surveyQuorum(ctx context.Context, l *lease, timeout time.Duration) survey {
	s := newSurvey()
	view := h.cfg.View()
	members := slices.DeleteFunc(slices.Clone(view.Peers), func(id string) bool { return !view.isMember(id) })
	rand.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	needed := 0
	for needed < len(members) && !l.isEnough(view, h.cfg.Self, members[:needed]) {
		needed++
	}
	answers := make(chan answer, len(members))
	asked := 0
	askUpTo := func(n int) {
		for _, id := range members[asked:n] {
			// The request may outlive the survey, because cancelling it would close its connection.
			h.running.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, timeout-min(timeout, time.Since(s.started)))
				defer cancel()
				answers <- h.ask(ctx, id, query{Subject: askPositions})
			})
		}
		asked = n
	}
	askUpTo(needed)
	hedge := time.After(hedgeAfter)
	for received := 0; received < len(members) && !l.isEnough(h.cfg.View(), h.cfg.Self, l.witnessesOf(&s)); {
		if received == asked {
			askUpTo(len(members))
		}
		select {
		case <-hedge:
			askUpTo(len(members))
		case a := <-answers:
			received++
			if a.from != "" {
				s.add(a)
			}
		}
	}
	return s
}
