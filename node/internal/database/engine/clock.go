package engine

import (
	"time"

	"github.com/protocol7/snakes/replication"
)

// maxReadingAge is how long a round extrapolates from one reading of the cluster time.
const maxReadingAge = time.Millisecond

// roundClock gives the transactions of a round their times. Reading the cluster time costs as much as a small
// transaction, so it does that rarely, and adds the monotonic time in between. The first reading follows the arrival
// of all requests. The clock ticks after everything that can wait, which is at the start of each pass and after each
// transaction.
type roundClock struct {
	began   time.Time
	elapsed time.Duration // from began to the last tick

	reading    replication.Instant
	readAt     time.Duration // the value of elapsed just after the reading
	hasReading bool
}

// tick returns the time since the last tick.
func (c *roundClock) tick() time.Duration {
	before := c.elapsed
	c.elapsed = time.Since(c.began)
	return c.elapsed - before
}

// instant returns the cluster time at the last tick.
func (r *round) instant() replication.Instant {
	if !r.hasReading || r.elapsed-r.readAt > maxReadingAge {
		r.reading = r.cfg.Replica.Instant()
		r.tick() // afterwards, so that a pause cannot make the time too late
		r.readAt = r.elapsed
		r.hasReading = true
	}
	return r.reading.Add(r.elapsed - r.readAt)
}

// Time returns the cluster time of the transaction, and whether this node knows it.
func (tx *Tx) Time() (now time.Time, known bool) { return tx.now.Time(), tx.now.IsKnown() }

// Lap returns the time since the start of the transaction or the previous call.
func (tx *Tx) Lap() time.Duration { return tx.round.tick() }
