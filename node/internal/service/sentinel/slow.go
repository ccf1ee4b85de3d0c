package sentinel

import (
	"context"
	"slices"
	"time"

	"github.com/protocol7/snakes/node/sleep"
)

const (
	// A master is slow if another member finds it lagging in slowChecks consecutive checks, slowInterval apart.
	slowChecks   = 4
	slowInterval = 5 * time.Second
	// slowMemory is how long a member reports that it has stepped down as a slow master. If its successor becomes slow
	// in that time, the load is the likely cause, and another failover would not help.
	slowMemory = 30 * time.Minute
)

// replaceSlowMasters reports a slow master to that master, and steps down after such a report, until ctx is done.
func (e *Elector) replaceSlowMasters(ctx context.Context) {
	var last choice
	checks := 0
	for sleep.For(ctx, slowInterval) == nil {
		chosen := e.current()
		members := e.cfg.Members()
		if chosen != last {
			last = chosen
			checks = 0
		}
		switch {
		case chosen.ID == e.cfg.Self:
			e.yieldIfReported(ctx, chosen, members)
		case find(members, e.cfg.Self).Live && find(members, chosen.ID).Live && e.cfg.CheckLagging(ctx, chosen.ID):
			checks++
		default:
			checks = 0
		}
		if checks >= slowChecks {
			// The next check repeats a report that is lost.
			_, _ = e.exchange(ctx, chosen.ID, request{Choice: chosen, IsSlow: true}, surveyTimeout)
		}
	}
}

// yieldIfReported steps down if a member has reported this master as slow, and another one can do better.
func (e *Elector) yieldIfReported(ctx context.Context, chosen choice, members []Member) {
	own := e.observe()
	if e.reportedTerm.Swap(0) != own.Term || chosen.Term != own.Term {
		return
	}
	s := survey{chosen: chosen, master: own, isAnnouncement: true}
	e.runSurvey(&s, members)
	others := slices.DeleteFunc(s.candidates, func(c candidate) bool { return c.id == e.cfg.Self })
	hasSuccessor := slices.ContainsFunc(others, func(c candidate) bool { return c.Health >= own.Health })
	followsSlowMaster := slices.ContainsFunc(others, func(c candidate) bool { return c.WasSlow })
	if !hasSuccessor || followsSlowMaster || e.current() != chosen {
		return
	}
	e.cfg.Log.Info("stepping down as the master for Sentinel clients, because this node responds slowly")
	e.mu.Lock()
	e.slowAt = time.Now()
	e.mu.Unlock()
	e.yield(ctx, chosen)
}
