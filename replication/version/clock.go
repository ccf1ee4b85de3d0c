package version

import (
	"sync"
	"time"
)

// MaxAhead is how far a timestamp may be ahead of the local wall clock and still advance a [Clock].
const MaxAhead = 500 * time.Millisecond

// Clock is a hybrid logical clock. Its timestamps stay close to wall time and are higher than any
// that it has issued or observed. It is safe for concurrent use.
type Clock struct {
	now func() time.Time

	mu   sync.Mutex // guards last
	last Timestamp
}

// NewClock returns a clock that reads wall time from now, or from time.Now if now is nil. It issues
// only timestamps above floor, which is the highest timestamp that this node is known to have
// issued.
func NewClock(now func() time.Time, floor Timestamp) *Clock {
	if now == nil {
		now = time.Now
	}
	return &Clock{now: now, last: floor}
}

// Next issues a timestamp that is higher than any that c has issued or observed, and not before the
// current wall time. It has the form described at [Timestamp.Later].
func (c *Clock) Next() Timestamp {
	wall := c.wall()
	c.mu.Lock()
	defer c.mu.Unlock()
	if wall > c.last.Wall {
		c.last = Timestamp{Wall: wall}
	} else {
		c.last = c.last.Later()
	}
	return c.last
}

// Observe advances c so that all later timestamps are higher than t, and returns true. If t is more
// than [MaxAhead] ahead of the local wall clock, Observe ignores it and returns false.
func (c *Clock) Observe(t Timestamp) bool {
	if t.Wall-c.wall() > int64(MaxAhead) {
		return false
	}
	c.Advance(t)
	return true
}

// Advance is like Observe for a timestamp that is known to be in the past, whatever the local wall clock
// shows.
func (c *Clock) Advance(t Timestamp) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if t.Compare(c.last) > 0 {
		c.last = t
	}
}

// Last returns the highest timestamp that c has issued or observed, without advancing c. Nodes send
// it to their peers.
func (c *Clock) Last() Timestamp {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

func (c *Clock) wall() int64 { return max(0, c.now().UnixNano()) }
