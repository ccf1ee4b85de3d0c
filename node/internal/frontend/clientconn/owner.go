package clientconn

import "github.com/protocol7/snakes/node/internal/frontend/backpressure"

// Claim counts the connection towards the limit of app, which may be nil. If app has reached that
// limit, Claim evicts its idle connections. It returns false if there are none, and the server must
// then reply with an error and close the connection. c may be nil.
func (c *Tracked) Claim(app *backpressure.Application) bool {
	if c == nil || c.owner.Load() == app {
		return true
	}
	l := c.limiter
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.owned[app] >= l.Connections {
		l.evictIdle(app)
	}
	if l.owned[app] >= l.Connections {
		return false
	}
	if _, isOpen := l.conns[c]; isOpen {
		l.setOwner(c, app)
	}
	return true
}

// Claim is like [Tracked.Claim].
func (c *Conn) Claim(app *backpressure.Application) bool { return c.tracked.Claim(app) }

// setOwner moves c from its current application to app. The caller holds l.mu.
func (l *Limiter) setOwner(c *Tracked, app *backpressure.Application) {
	if old := c.owner.Swap(app); l.owned[old] > 1 {
		l.owned[old]--
	} else {
		delete(l.owned, old)
	}
	if app != nil {
		l.owned[app]++
	}
}

// totalLimit returns the number of connections that may send any request. The caller holds l.mu.
func (l *Limiter) totalLimit() int {
	if len(l.owned) == 0 {
		return l.Connections
	}
	return l.Connections + l.Reserved
}
