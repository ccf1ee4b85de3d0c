package clientconn

import (
	"cmp"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
	"github.com/protocol7/snakes/node/internal/frontend/inprocess"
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
	// Reserved connections are added to Connections while applications are connected. One
	// application may only have Connections, so these remain for the others.
	Reserved int
	// Unclaimed connections have sent nothing yet. Package transport enforces this limit.
	Unclaimed int
}

// connLimitsFor divides up the file descriptor limit: half for connections with requests, a little
// more for reserved and spare ones, and an eighth for unclaimed ones. More than a quarter remains
// for files, gossip and connections to other nodes. Under overload, the backlog of package transport
// takes up to an eighth from that.
func connLimitsFor(files int) connLimits {
	connections := max(16, min(maxConnections, files/2))
	return connLimits{
		Connections: connections,
		Spare:       max(4, connections/16),
		Reserved:    connections / 8,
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
	// kernel, so it must be replaced for connections that are neither TCP sockets nor in-process.
	HasHungUp func(net.Conn) bool
	// FailedHandshakes counts the TLS handshakes that have failed, for example because of the certificate.
	FailedHandshakes atomic.Uint64
	warnings         handshakeWarnings

	mu    sync.Mutex // guards conns, owned and freed
	conns map[*Tracked]struct{}
	owned map[*backpressure.Application]int // the number of conns of each application that has any
	freed chan struct{}                     // closed and replaced whenever a connection closes

	evicted atomic.Uint64
}

// NewLimiter returns a Limiter whose limits derive from the process's file descriptor limit.
func NewLimiter() *Limiter { return newLimiter(connLimitsFor(openFiles())) }

func newLimiter(limits connLimits) *Limiter {
	return &Limiter{
		connLimits: limits,
		HasHungUp:  hasClientHungUp,
		conns:      make(map[*Tracked]struct{}),
		owned:      make(map[*backpressure.Application]int),
		freed:      make(chan struct{}),
	}
}

// hasClientHungUp is the default of Limiter.HasHungUp.
func hasClientHungUp(c net.Conn) bool {
	if local, ok := c.(*inprocess.ServerConn); ok {
		return local.HasHungUp()
	}
	return hasHungUp(c)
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
	limit := l.totalLimit()
	if len(l.conns) >= limit {
		l.evictIdle(nil)
	}
	if len(l.conns) >= limit+l.Spare {
		return nil, l.freed
	}
	c := &Tracked{Conn: tcp, limiter: l, accepted: time.Now(), aboveLimit: len(l.conns) >= limit}
	c.SetWaiting(c.accepted)
	l.conns[c] = struct{}{}
	return c, nil
}

// evictIdle closes the connections that have been waiting longest, among those of app unless
// that is nil. It closes several at a time, because finding them requires a scan of all connections.
// The caller holds l.mu.
func (l *Limiter) evictIdle(app *backpressure.Application) {
	latest := sinceStart(time.Now()) - int64(evictableAfter)
	type idleConn struct {
		*Tracked
		since int64
	}
	var idle []idleConn
	for c := range l.conns {
		mayEvict := !c.fromPeer.Load() && (app == nil || c.owner.Load() == app)
		if since := c.waitingSince.Load(); since < latest && mayEvict {
			idle = append(idle, idleConn{c, since})
		}
	}
	slices.SortFunc(idle, func(a, b idleConn) int { return cmp.Compare(a.since, b.since) })
	for _, c := range idle[:min(len(idle), 1+l.Connections/32)] {
		if c.evict(c.since) {
			delete(l.conns, c.Tracked)
			l.setOwner(c.Tracked, nil)
			l.evicted.Add(1)
		}
	}
}

// evict closes the connection, unless its state has changed since the scan read since from it.
func (c *Tracked) evict(since int64) bool {
	if !c.waitingSince.CompareAndSwap(since, closedMark) {
		return false
	}
	_ = c.Conn.Close() // the goroutine that reads from it gets the error
	return true
}

func (l *Limiter) removeConn(c *Tracked) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.conns, c)
	l.setOwner(c, nil)
	close(l.freed)
	l.freed = make(chan struct{})
}

// Stats returns the number of open connections and the total number of evictions.
func (l *Limiter) Stats() (open int, evicted uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.conns), l.evicted.Load()
}
