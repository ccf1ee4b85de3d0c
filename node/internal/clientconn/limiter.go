package clientconn

import (
	"cmp"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxConnections limits the connections that carry requests. Each uses about 20 KiB.
	maxConnections = 8192
	// maxUnclaimed limits the additional connections that have not sent anything yet.
	maxUnclaimed = 4096
	// evictableAfter is how long a connection must have been waiting before it can be evicted.
	evictableAfter = 500 * time.Millisecond
)

// connLimits holds the maximum numbers of connections.
type connLimits struct {
	// Connections may send any request. Spare connections are accepted in addition, but only for
	// vital requests such as health checks.
	Connections, Spare int
	// Unclaimed connections have sent nothing yet. Package transport enforces this limit.
	Unclaimed int
}

// connLimitsFor divides up the file descriptor limit: half for connections with requests, and an
// eighth for unclaimed ones. More than a quarter remains for files, gossip and connections to other
// nodes.
func connLimitsFor(files int) connLimits {
	connections := max(16, min(maxConnections, files/2))
	return connLimits{
		Connections: connections,
		Spare:       max(4, connections/16),
		Unclaimed:   max(16, min(maxUnclaimed, files/8)),
	}
}

// Limiter bounds the number of client connections. It is safe for concurrent use.
//
// At the limit, it evicts the connections that have waited longest for their client to send a
// request, send the rest of a body or read a response. If none can be evicted, it accepts a few
// spare connections for one request each. Further connections wait to be accepted.
type Limiter struct {
	connLimits
	// Interruptions tells the connections when they may carry abandoned writes.
	Interruptions Interruptions
	// HasHungUp reports whether the client has closed its side of a connection. The default queries the
	// kernel, so it must be replaced for connections that are not TCP sockets.
	HasHungUp func(net.Conn) bool

	mu    sync.Mutex // guards conns and freed
	conns map[*Tracked]struct{}
	freed chan struct{} // closed and replaced whenever a connection closes

	evicted atomic.Uint64
}

// NewLimiter returns a Limiter whose limits derive from the process's file descriptor limit.
func NewLimiter() *Limiter { return newLimiter(connLimitsFor(openFiles())) }

func newLimiter(limits connLimits) *Limiter {
	return &Limiter{
		connLimits: limits,
		HasHungUp:  hasHungUp,
		conns:      make(map[*Tracked]struct{}),
		freed:      make(chan struct{}),
	}
}

// waitAndAdd tracks tcp as soon as the limit allows it. It returns false if closed is closed first.
func (l *Limiter) waitAndAdd(closed <-chan struct{}, tcp net.Conn) (*Tracked, bool) {
	for {
		c, freed := l.tryAdd(tcp)
		if c != nil {
			return c, true
		}
		select {
		case <-closed:
			return nil, false
		case <-freed:
		case <-time.After(evictableAfter / 10): // by then another connection may be evictable
		}
	}
}

// tryAdd tracks tcp if the limit allows it. Otherwise it returns nil and a channel that is closed
// when another connection closes.
func (l *Limiter) tryAdd(tcp net.Conn) (*Tracked, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.conns) >= l.Connections {
		l.evictIdle()
	}
	if len(l.conns) >= l.Connections+l.Spare {
		return nil, l.freed
	}
	c := &Tracked{Conn: tcp, limiter: l, accepted: time.Now(), aboveLimit: len(l.conns) >= l.Connections}
	c.SetWaiting(c.accepted)
	l.conns[c] = struct{}{}
	return c, nil
}

// evictIdle closes the connections that have been waiting longest. It closes several at a time,
// because finding them requires a scan of all connections. The caller holds l.mu.
func (l *Limiter) evictIdle() {
	latest := sinceStart(time.Now()) - int64(evictableAfter)
	type idleConn struct {
		*Tracked
		since int64
	}
	var idle []idleConn
	for c := range l.conns {
		if since := c.waitingSince.Load(); since < latest && !c.fromPeer.Load() {
			idle = append(idle, idleConn{c, since})
		}
	}
	slices.SortFunc(idle, func(a, b idleConn) int { return cmp.Compare(a.since, b.since) })
	for _, c := range idle[:min(len(idle), 1+l.Connections/32)] {
		if c.evict(c.since) {
			delete(l.conns, c.Tracked)
			l.evicted.Add(1)
		}
	}
}

// evict closes the connection, unless its state has changed since the scan read since from it.
func (c *Tracked) evict(since int64) bool {
	if !c.waitingSince.CompareAndSwap(since, isEvicted) {
		return false
	}
	_ = c.Conn.Close() // the goroutine that reads from it gets the error
	return true
}

func (l *Limiter) removeConn(c *Tracked) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c)
	close(l.freed)
	l.freed = make(chan struct{})
}

// Stats returns the number of open connections and the total number of evictions.
func (l *Limiter) Stats() (open int, evicted uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.conns), l.evicted.Load()
}
