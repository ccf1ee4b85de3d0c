package command

import "time"

// maxExpiry is a Unix time in milliseconds late in the year 9999. HTTP and JSON cannot express later
// years, so later expiry times are capped.
const maxExpiry = 253402214400000

// Clock converts between cluster time, by which values expire, and the wall time that clients use.
type Clock struct {
	// Now returns the cluster time, and whether this node knows it.
	Now func() (now time.Time, known bool)
	// ToWall converts Unix milliseconds from cluster time to wall time.
	ToWall func(ms int64) int64
}

// Instant is one reading of a Clock. The offset between wall time and cluster time can change at any
// moment, so an operation takes one Instant and converts all its expiry times with it.
type Instant struct {
	// Wall is the cluster time expressed as wall time.
	Wall time.Time
	// Known is false if this node does not know the cluster time. No TTL may then be set.
	Known bool

	offset int64 // wall time minus cluster time, in milliseconds
}

// Read reads the clock.
func (c Clock) Read() Instant { return c.At(c.Now()) }

// At is Read for a caller that has the results of Now.
func (c Clock) At(now time.Time, known bool) Instant {
	offset := c.ToWall(now.UnixMilli()) - now.UnixMilli()
	return Instant{Wall: now.Add(time.Duration(offset) * time.Millisecond), Known: known, offset: offset}
}

// Wall returns the current time for a command that has no key.
func (c Clock) Wall() time.Time { return c.Read().Wall }

// Cluster returns the cluster time in milliseconds.
func (t Instant) Cluster() int64 { return t.Wall.UnixMilli() - t.offset }

// ToWall converts Record.Ends to Entry.ExpiresAt. Zero means no TTL in both.
func (t Instant) ToWall(ends int64) time.Time {
	if ends == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ends + t.offset)
}

// FromWall is the inverse of ToWall.
func (t Instant) FromWall(expiry time.Time) (ends int64) {
	if expiry.IsZero() {
		return 0
	}
	return max(1, min(expiry.UnixMilli(), maxExpiry)-t.offset)
}
