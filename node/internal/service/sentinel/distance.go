package sentinel

import (
	"context"
	"time"

	"github.com/protocol7/snakes/node/sleep"
)

const (
	// A member is far if its round trip to a majority exceeds that of another ready member by at least
	// minFar, and by a factor of farFactor.
	minFar    = 10 * time.Millisecond
	farFactor = 3
	// distanceInterval is how often a master that may be far compares itself with the other members.
	distanceInterval = 5 * time.Second
)

// isFar reports whether a member is much farther from a majority than another ready member.
func (s *survey) isFar(member status) bool {
	for _, c := range s.candidates {
		isNearer := member.Distance >= max(c.Distance+minFar, farFactor*c.Distance)
		if member.IsSettled && c.Health == Ready && !c.WasSlow && c.Distance > 0 && isNearer {
			return true
		}
	}
	return false
}

// yieldIfFar steps down whenever this node is a far master, until ctx is done. The master decides this
// itself, because only it can finish the commands in progress before its clients move.
func (e *Elector) yieldIfFar(ctx context.Context) {
	for sleep.For(ctx, distanceInterval) == nil {
		own := e.observe()
		chosen := e.current()
		if chosen.ID != e.cfg.Self || chosen.Term != own.Term || !own.IsSettled || own.Distance < minFar {
			continue
		}
		s := survey{chosen: chosen, master: own, isAnnouncement: true}
		e.runSurvey(&s, e.cfg.Members())
		if !s.isFar(own) || e.current() != chosen {
			continue
		}
		e.cfg.Log.Info("stepping down as the master for Sentinel clients, because another member is nearer",
			"round_trip", own.Distance)
		e.yield(ctx, chosen)
	}
}

// yield releases the clients of this master, and ends its term.
func (e *Elector) yield(ctx context.Context, chosen choice) {
	e.StepDown(func(isMaster bool) {
		if isMaster {
			e.cfg.ReleaseClients(ctx)
		}
		e.mu.Lock()
		defer e.mu.Unlock()
		e.yielded = chosen.Term
	})
}
