package clientconn

import (
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/backpressure"
)

const (
	// HeaderTime is how long a client may take for a TLS handshake, and for the headers of a
	// request.
	HeaderTime = 10 * time.Second
	// ProgressTime is how long a client may take to send the next ProgressBytes of a request, or
	// the rest of it. That is 6.4 KiB/s, which even slow links achieve. An idle timeout alone would
	// let a client hold a connection for hours by sending a byte every few seconds.
	ProgressTime = 10 * time.Second
	// ProgressBytes is the amount that a client must send within each ProgressTime.
	ProgressBytes = 64 << 10
	// writeTimeout is how long a client may read nothing of a response. The effective timeout is 25
	// to 30 s, because the deadline is renewed only every writeTimeoutRenewal.
	writeTimeout        = 30 * time.Second
	writeTimeoutRenewal = 5 * time.Second
	// WriteChunk is the size of the chunks in which large responses are written. The write timeout
	// applies to each chunk.
	WriteChunk = 64 << 10
)

const (
	// notWaiting is the value of waitingSince while the node works on a request.
	notWaiting = math.MaxInt64
	// closedMark is the final value of waitingSince, after an eviction or Close.
	closedMark = notWaiting - 1
)

// Tracked is a connection that a Limiter counts. The methods that change its state take no lock.
type Tracked struct {
	net.Conn
	limiter  *Limiter
	accepted time.Time
	hangUp   hangUpWait
	// aboveLimit: it was accepted above the limit, for one vital request.
	aboveLimit bool
	// fromPeer is set once another member has sent a request. The connection is then never evicted.
	fromPeer atomic.Bool
	// owner is the application of the last request, or nil. It changes only with limiter.mu held.
	owner atomic.Pointer[backpressure.Application]
	// waitingSince is when the node started to wait for the client, as a result of sinceStart.
	waitingSince atomic.Int64
	removeOnce   sync.Once

	// hasDeadline is set while the server has its own write deadline. Otherwise Write renews the
	// deadline at renewAt, which is a result of sinceStart, or 0 for the next write. Writes are
	// sequential, but a handler may set a deadline concurrently.
	hasDeadline atomic.Bool
	renewAt     atomic.Int64
}

// SetWaiting records that the node has been waiting for the client since the given time. c may be
// nil.
func (c *Tracked) SetWaiting(since time.Time) {
	if c != nil {
		c.setState(sinceStart(since))
	}
}

// SetWorking records that the node is working on a request. It returns false if the connection has
// already been evicted or closed. c may be nil.
func (c *Tracked) SetWorking() (isOpen bool) { return c == nil || c.setState(notWaiting) }

// setState sets waitingSince, unless the connection is closed.
func (c *Tracked) setState(since int64) (isOpen bool) {
	for old := c.waitingSince.Load(); old != closedMark; old = c.waitingSince.Load() {
		if old == since || c.waitingSince.CompareAndSwap(old, since) {
			return true
		}
	}
	return false
}

// Close closes the connection and frees its slot in the Limiter. It may be called more than once.
func (c *Tracked) Close() error {
	c.waitingSince.Store(closedMark)
	err := c.Conn.Close()
	c.removeOnce.Do(func() { c.limiter.removeConn(c) })
	return err
}

// CloseWrite shuts down the sending side, so that the client can read the whole response before the
// connection closes.
func (c *Tracked) CloseWrite() error {
	return c.Conn.(interface{ CloseWrite() error }).CloseWrite()
}

// Write implements net.Conn. It fails if the client reads nothing for writeTimeout, unless the
// server has set another deadline. The connection counts as waiting during the call.
func (c *Tracked) Write(p []byte) (n int, err error) {
	if c.waitingSince.Load() == notWaiting {
		defer c.SetWorking()
	}
	for {
		now := time.Now()
		c.SetWaiting(now)
		if at := c.renewAt.Load(); !c.hasDeadline.Load() && (at == 0 || sinceStart(now) >= at) {
			if err := c.Conn.SetWriteDeadline(now.Add(writeTimeout)); err != nil {
				return n, err
			}
			c.renewAt.Store(sinceStart(now.Add(writeTimeoutRenewal)))
		}
		wrote, err := c.Conn.Write(p[n:min(len(p), n+WriteChunk)])
		n += wrote
		if err != nil || n == len(p) {
			return n, err
		}
	}
}

// SetWriteDeadline implements net.Conn, except that the zero time restores the default timeout.
func (c *Tracked) SetWriteDeadline(t time.Time) error {
	c.hasDeadline.Store(!t.IsZero())
	if t.IsZero() {
		return nil // net/http does this after each request; the next Write renews the deadline if needed
	}
	c.renewAt.Store(0)
	return c.Conn.SetWriteDeadline(t)
}

// SetDeadline implements net.Conn.
func (c *Tracked) SetDeadline(t time.Time) error {
	if err := c.Conn.SetReadDeadline(t); err != nil {
		return err
	}
	return c.SetWriteDeadline(t)
}

// TrackedOf returns the Tracked connection that c wraps, or nil if there is none.
func TrackedOf(c net.Conn) *Tracked {
	for {
		outer, ok := c.(interface{ NetConn() net.Conn })
		if !ok {
			tracked, _ := c.(*Tracked)
			return tracked
		}
		c = outer.NetConn()
	}
}

// IsAboveLimit reports whether c was accepted as a spare connection, which must be closed after one
// response. c may be nil.
func (c *Tracked) IsAboveLimit() bool { return c != nil && c.aboveLimit }

// streamBuffer is the size of the kernel's send buffer for a stream. By default, the buffer can
// grow to 4 MiB for each slow client.
const streamBuffer = 64 << 10

// LimitSendBuffer shrinks the kernel's send buffer for a long-lived stream. c may be nil.
func (c *Tracked) LimitSendBuffer() {
	if c == nil {
		return
	}
	if tcp, ok := c.Conn.(interface{ SetWriteBuffer(bytes int) error }); ok {
		_ = tcp.SetWriteBuffer(streamBuffer) // after a failure, the stream only uses more memory
	}
}

// PreventEviction keeps the connection open even if there are too many. c may be nil.
func (c *Tracked) PreventEviction() {
	if c != nil {
		c.fromPeer.Store(true)
	}
}
