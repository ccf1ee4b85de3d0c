package engine

import (
	"slices"
	"time"
)

// The requests that have waited for an exclusive run go before the next one. A lane serves its own in their order
// of arrival. It cannot see those of other nodes, so it leaves them a gap before it reserves the database.
const (
	// A gap lasts for minGap plus gapRoundTrips to the most distant node, and at most for maxGap.
	minGap        = 5 * reservedPause
	gapRoundTrips = 6
	maxGap        = time.Second
)

// turns is what a lane knows about the recent exclusive runs of its database.
type turns struct {
	wasReserved bool // since resumedAt
	resumedAt   time.Time
	gapEndsAt   time.Time
	// handicap extends the gap. It is 1 after the lane's own run, and each run of another node halves it, so that
	// the nodes take turns.
	handicap float64
}

// resume is called when a reservation has ended. It waits for the requests that were turned away.
func (l *lane) resume() {
	time.Sleep(reservedPause + reservedPause/4) // each of them resubmits itself within reservedPause
	if isTicked := l.readInbox(); isTicked {
		l.tick(true) // for the caller
	}
	slices.SortStableFunc(l.queue, func(a, b *request) int { return a.arrival.Compare(b.arrival) })

	gap := l.measureGap()
	t := &l.turns
	t.resumedAt = time.Now()
	t.gapEndsAt = t.resumedAt.Add(gap + time.Duration(t.handicap*float64(gap)))
	t.handicap /= 2
}

func (l *lane) measureGap() time.Duration {
	var distance time.Duration
	for _, m := range l.cfg.Replica.Members.View().Members {
		if m.Live {
			distance = max(distance, l.cfg.Distance(m.ID))
		}
	}
	return min(minGap+gapRoundTrips*distance, maxGap)
}

// isExclusiveDue reports whether the lane has a request for an exclusive run that must be served or turned away now.
func (l *lane) isExclusiveDue() bool {
	if l.exclusive == nil || l.turns.wasReserved {
		return l.exclusive != nil
	}
	hasWaited := func(r *request) bool { return !r.arrival.IsZero() && r.arrival.Before(l.turns.resumedAt) }
	return !time.Now().Before(l.turns.gapEndsAt) && !slices.ContainsFunc(l.queue, hasWaited)
}
