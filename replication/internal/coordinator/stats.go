package coordinator

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/replication/internal/kv"
)

// Outcomes counts the requests of one kind by their outcome.
type Outcomes struct {
	// OK counts the requests that met their consistency level, including reads of missing keys.
	OK uint64
	// Unavailable counts the requests that missed their level and had no effect, because too few
	// replicas were available or responded in time, or because this node had not joined its
	// cluster.
	Unavailable uint64
	// Unknown counts the writes that missed their level but may still take effect.
	Unknown uint64
	// Abandoned counts the requests that the client cancelled.
	Abandoned uint64
}

// CoordinatorStats counts the requests that a Coordinator has served since it was created. Invalid
// requests and requests after Close are not counted.
type CoordinatorStats struct {
	Puts, Deletes, Gets, Lists Outcomes
	// OffersTaken, OffersDeclined and OffersUnknown count the writes that were sent together with their first phase.
	OffersTaken, OffersDeclined, OffersUnknown uint64
}

// Stats returns the current request counts. It does not block.
func (c *Coordinator) Stats() CoordinatorStats {
	return CoordinatorStats{
		Puts: c.stats.puts.outcomes(), Deletes: c.stats.deletes.outcomes(),
		Gets: c.stats.gets.outcomes(), Lists: c.stats.lists.outcomes(),
		OffersTaken:    c.stats.offers[offerTaken].Load(),
		OffersDeclined: c.stats.offers[offerDeclined].Load(),
		OffersUnknown:  c.stats.offers[offerUnknown].Load(),
	}
}

// requestStats holds the counters behind CoordinatorStats.
type requestStats struct {
	puts, deletes, gets, lists outcomeCounter
	offers                     [offerUnknown + 1]atomic.Uint64
}

// outcomeCounter holds the counters behind Outcomes.
type outcomeCounter struct{ ok, unavailable, unknown, abandoned atomic.Uint64 }

func (o *outcomeCounter) outcomes() Outcomes {
	return Outcomes{
		OK:          o.ok.Load(),
		Unavailable: o.unavailable.Load(),
		Unknown:     o.unknown.Load(),
		Abandoned:   o.abandoned.Load(),
	}
}

// count records a request that finished with err.
func (o *outcomeCounter) count(err error) {
	if err == nil || errors.Is(err, kv.ErrNotFound) {
		o.ok.Add(1)
		return
	}
	missed, isMissed := errors.AsType[*kv.QuorumError](err)
	switch {
	case errors.Is(err, kv.ErrNotReady):
		o.unavailable.Add(1)
	case !isMissed: // an invalid request or a failed condition
	case errors.Is(missed.Err, context.Canceled):
		o.abandoned.Add(1)
	case missed.Written == kv.WrittenUnknown:
		o.unknown.Add(1)
	default:
		o.unavailable.Add(1)
	}
}

// meterWindow is the sampling interval of a clientMeter.
const meterWindow = 100 * time.Millisecond

// clientMeter detects client traffic, so that long operations can yield to it. It counts finished
// requests, because requests take only milliseconds and a busy node may have none in flight at a
// given moment.
type clientMeter struct {
	count    func() uint64 // returns a number that changes whenever a request finishes
	finished uint64        // count at the last sample
	sampled  time.Time     // time of the last sample
	isBusy   bool
}

func newClientMeter(count func() uint64) *clientMeter {
	return &clientMeter{count: count, finished: count(), sampled: time.Now()}
}

// busy reports whether any request has finished in the current or the previous interval.
func (m *clientMeter) busy() bool {
	finished := m.count()
	if time.Since(m.sampled) >= meterWindow {
		m.isBusy = finished != m.finished
		m.finished = finished
		m.sampled = time.Now()
	}
	return m.isBusy || finished != m.finished
}

// total returns the number of finished client requests.
func (s *requestStats) total() (finished uint64) {
	for _, o := range []*outcomeCounter{&s.puts, &s.deletes, &s.gets, &s.lists} {
		finished += o.ok.Load() + o.unavailable.Load() + o.unknown.Load() + o.abandoned.Load()
	}
	return finished
}
