package redis

import (
	"github.com/protocol7/snakes/node/internal/memory/budget"
	"github.com/protocol7/snakes/node/internal/redis/internal/admission"
)

// lasting is memory that a connection keeps for as long as its client chooses, such as the keys of a blocked command.
// It comes from the share of the watches, so that other commands never wait for it.
type lasting struct{ watches admission.Reservation }

func (s *session) newLasting() lasting { return lasting{s.watches.NewReservation()} }

// cover ensures that the given total is reserved. Less than the size of a watch needs no reservation.
func (l *lasting) cover(bytes int64) error {
	if more := bytes/budget.WatchBytes - l.watches.Held(); more > 0 {
		return l.watches.Grow(more)
	}
	return nil
}

func (l *lasting) release() { l.watches.ShrinkTo(0) }
