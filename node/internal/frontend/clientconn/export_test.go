package clientconn

// NewTestLimiter returns a Limiter with the given limits.
func NewTestLimiter(connections, spare int) *Limiter {
	return newLimiter(connLimits{Connections: connections, Spare: spare})
}

// MakeEvictable backdates the waiting time of all connections, so that the waiting ones can be
// evicted.
func (l *Limiter) MakeEvictable() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.conns {
		c.waitingSince.Add(-2 * int64(evictableAfter))
	}
}
