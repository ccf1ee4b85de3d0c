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
	// maxConnections limits the connections for requests: each takes some 20 KiB.
	maxConnections = 8192
	// maxUnclaimed limits the connections beside them that have not sent anything yet.
	maxUnclaimed = 4096
	// evictableAfter is how long a client may keep the node waiting while others want to connect.
	evictableAfter = 500 * time.Millisecond
)

// connLimits says how many connections there may be.
type connLimits struct {
	// Connections may send any request, Spare more of them only those that IsVital names.
	Connections, Spare int
	// Unclaimed have sent nothing yet. Package transport enforces this limit.
	Unclaimed int
}

// connLimitsFor divides the number of files that the process may open: half are for connections
// with requests, an eighth for silent ones. More than a quarter is left for files, gossip, and
// connections to other nodes.
func connLimitsFor(files int) connLimits {
	connections := max(16, min(maxConnections, files/2))
	return connLimits{Connections: connections, Spare: max(4, connections/16), Unclaimed: max(16, min(maxUnclaimed, files/8))}
}

// Limiter bounds the number of connections for HTTP. Safe for concurrent use.
//
// At the limit it closes the connections that have kept the node waiting longest, for a request,
// for the rest of a body, or to take an answer. If there are none, Spare more connections are
// accepted for one request each, which fails unless it is vital. All further ones wait.
type Limiter struct {
	connLimits
	// Interruptions tells the connections when they may carry abandoned writes.
	Interruptions Interruptions

	mu    sync.Mutex // guards conns and freed
	conns map[*Tracked]struct{}
	freed chan struct{} // closed and replaced when a connection ends

	evicted atomic.Uint64
}

// NewLimiter returns a Limiter for as many connections as this process may open.
func NewLimiter() *Limiter { return newLimiter(connLimitsFor(openFiles())) }

func newLimiter(limits connLimits) *Limiter {
	return &Limiter{connLimits: limits, conns: make(map[*Tracked]struct{}), freed: make(chan struct{})}
}

// waitAndAdd counts tcp once the limit allows it. It returns false if closed is closed before that.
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

// tryAdd counts tcp, or returns nil and a channel that is closed when a connection ends.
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

// evictIdle closes the connections that have kept the node waiting longest. It closes several at a
// time, because finding them means looking at all connections. The caller holds l.mu.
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

// evict closes the connection, unless its client has sent something since it was found idle.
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

// Stats returns the number of open connections, and how many were closed to make room for others.
func (l *Limiter) Stats() (open int, evicted uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.conns), l.evicted.Load()
}
