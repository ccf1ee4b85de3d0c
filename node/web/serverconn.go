package web

import (
	"context"
	"math"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// writeTimeout is how long a client may take nothing of an answer. In practice it is 25 to 30
	// s, because the deadline moves only every writeTimeoutRenewal.
	writeTimeout        = 30 * time.Second
	writeTimeoutRenewal = 5 * time.Second
	// writeChunk is the size of the pieces in which large answers are written, each with its time.
	writeChunk = 64 << 10
)

const (
	// notWaiting is the waitingSince of a connection while the node works on its request.
	notWaiting = math.MaxInt64
	// isEvicted is that of a connection that was closed to make room for another one.
	isEvicted = notWaiting - 1
)

// serverConn is a connection for HTTP that a ConnLimiter counts. The methods that set its state
// take no lock.
type serverConn struct {
	net.Conn
	limiter  *ConnLimiter
	accepted time.Time
	// checkedFor is the last interruption after which a write has waited for the client to hang up.
	checkedFor atomic.Uint64
	// aboveLimit: it was accepted above the limit, for one vital request.
	aboveLimit bool
	// fromPeer: a member of the cluster sent a request on it, so it is never evicted.
	fromPeer atomic.Bool
	// waitingSince is when the node began to wait for the client, see sinceStart.
	waitingSince atomic.Int64
	removeOnce   sync.Once

	findSenderOnce sync.Once // guards sender, see SenderOf
	sender         Sender

	// hasDeadline: a handler has set a write deadline of its own. Otherwise Write moves the
	// deadline at renewAt, see sinceStart; 0: at once. Writes come one at a time, but handlers may
	// set deadlines meanwhile.
	hasDeadline atomic.Bool
	renewAt     atomic.Int64
}

// setWaiting notes that the node waits for the client since then; c may be nil.
func (c *serverConn) setWaiting(since time.Time) {
	if c != nil {
		c.waitingSince.Store(sinceStart(since))
	}
}

// setWorking notes that the client waits for the node; c may be nil. It returns false if the
// connection was closed before, to make room for another one.
func (c *serverConn) setWorking() (isOpen bool) {
	return c == nil || c.waitingSince.Swap(notWaiting) != isEvicted
}

// Close closes the connection and makes room for another one. Further calls do nothing more.
func (c *serverConn) Close() error {
	err := c.Conn.Close()
	c.removeOnce.Do(func() { c.limiter.removeConn(c) })
	return err
}

// CloseWrite lets net/http send an answer to its end before it closes the connection.
func (c *serverConn) CloseWrite() error {
	return c.Conn.(interface{ CloseWrite() error }).CloseWrite()
}

// Write fails if the client takes nothing for writeTimeout, unless a handler has set another
// deadline. Meanwhile the client keeps the node waiting.
func (c *serverConn) Write(p []byte) (n int, err error) {
	if c.waitingSince.Load() == notWaiting {
		defer c.setWorking()
	}
	for {
		now := time.Now()
		c.setWaiting(now)
		if at := c.renewAt.Load(); !c.hasDeadline.Load() && (at == 0 || sinceStart(now) >= at) {
			if err := c.Conn.SetWriteDeadline(now.Add(writeTimeout)); err != nil {
				return n, err
			}
			c.renewAt.Store(sinceStart(now.Add(writeTimeoutRenewal)))
		}
		wrote, err := c.Conn.Write(p[n:min(len(p), n+writeChunk)])
		n += wrote
		if err != nil || n == len(p) {
			return n, err
		}
	}
}

// SetWriteDeadline limits later writes. The zero time restores the usual limit of writeTimeout.
func (c *serverConn) SetWriteDeadline(t time.Time) error {
	if c.hasDeadline.Store(!t.IsZero()); t.IsZero() {
		return nil // net/http does this after each request; the next Write moves the deadline if needed
	}
	c.renewAt.Store(0)
	return c.Conn.SetWriteDeadline(t)
}

// SetDeadline implements net.Conn.
func (c *serverConn) SetDeadline(t time.Time) error {
	if err := c.Conn.SetReadDeadline(t); err != nil {
		return err
	}
	return c.SetWriteDeadline(t)
}

// serverConnKey is the key of the *serverConn in the context of a request.
type serverConnKey struct{}

// serverConnOf returns the serverConn behind c, nil if no ConnLimiter counts c.
func serverConnOf(c net.Conn) *serverConn {
	for {
		outer, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			counted, _ := c.(*serverConn)
			return counted
		}
		c = outer.NetConn()
	}
}

// withServerConn is an http.Server.ConnContext.
func withServerConn(ctx context.Context, c net.Conn) context.Context {
	if counted := serverConnOf(c); counted != nil {
		return context.WithValue(ctx, serverConnKey{}, counted)
	}
	return ctx
}

// trackState notes whether the node or the client has to act next. It is for http.Server.ConnState.
func trackState(c net.Conn, s http.ConnState) {
	switch s {
	case http.StateActive:
		serverConnOf(c).setWorking()
	case http.StateIdle:
		serverConnOf(c).setWaiting(time.Now())
	}
}
