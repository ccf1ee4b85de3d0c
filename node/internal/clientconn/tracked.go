package clientconn

import (
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// HeaderTime is how long a client may take for a TLS handshake, and for the headers of a request.
	HeaderTime = 10 * time.Second
	// ProgressTime is how long a client may take for the next ProgressBytes of a body, or for the
	// rest of it: 6.4 KiB a second, which the slowest line manages. A limit on pauses alone would
	// let a client hold a connection for hours with a byte every few seconds.
	ProgressTime  = 10 * time.Second
	ProgressBytes = 64 << 10
	// writeTimeout is how long a client may take nothing of an answer. In practice it is 25 to 30
	// s, because the deadline moves only every writeTimeoutRenewal.
	writeTimeout        = 30 * time.Second
	writeTimeoutRenewal = 5 * time.Second
	// WriteChunk is the size of the pieces in which large answers are written, each with its time.
	WriteChunk = 64 << 10
)

const (
	// notWaiting is the waitingSince of a connection while the node works on its request.
	notWaiting = math.MaxInt64
	// isEvicted is that of a connection that was closed to make room for another one.
	isEvicted = notWaiting - 1
)

// Tracked is a connection for HTTP that a Limiter counts. The methods that set its state
// take no lock.
type Tracked struct {
	net.Conn
	limiter  *Limiter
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

	// hasDeadline: a handler has set a write deadline of its own. Otherwise Write moves the
	// deadline at renewAt, see sinceStart; 0: at once. Writes come one at a time, but handlers may
	// set deadlines meanwhile.
	hasDeadline atomic.Bool
	renewAt     atomic.Int64
}

// SetWaiting notes that the node waits for the client since then; c may be nil.
func (c *Tracked) SetWaiting(since time.Time) {
	if c != nil {
		c.waitingSince.Store(sinceStart(since))
	}
}

// SetWorking notes that the client waits for the node; c may be nil. It returns false if the
// connection was closed before, to make room for another one.
func (c *Tracked) SetWorking() (isOpen bool) {
	return c == nil || c.waitingSince.Swap(notWaiting) != isEvicted
}

// Close closes the connection and makes room for another one. Further calls do nothing more.
func (c *Tracked) Close() error {
	err := c.Conn.Close()
	c.removeOnce.Do(func() { c.limiter.removeConn(c) })
	return err
}

// CloseWrite lets net/http send an answer to its end before it closes the connection.
func (c *Tracked) CloseWrite() error {
	return c.Conn.(interface{ CloseWrite() error }).CloseWrite()
}

// Write fails if the client takes nothing for writeTimeout, unless a handler has set another
// deadline. Meanwhile the client keeps the node waiting.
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

// SetWriteDeadline limits later writes. The zero time restores the usual limit of writeTimeout.
func (c *Tracked) SetWriteDeadline(t time.Time) error {
	if c.hasDeadline.Store(!t.IsZero()); t.IsZero() {
		return nil // net/http does this after each request; the next Write moves the deadline if needed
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

// TrackedOf returns the Tracked behind c, nil if no Limiter counts c.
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

// IsAboveLimit reports whether c, which may be nil, was accepted above the limit. It gets one answer.
func (c *Tracked) IsAboveLimit() bool { return c != nil && c.aboveLimit }

// streamBuffer is how many bytes the kernel keeps for a client that reads a stream. Without a limit
// it may keep 4 MiB for each slow one.
const streamBuffer = 64 << 10

// LimitSendBuffer makes the kernel keep at most streamBuffer bytes for the client; c may be nil.
func (c *Tracked) LimitSendBuffer() {
	if c == nil {
		return
	}
	if tcp, ok := c.Conn.(interface{ SetWriteBuffer(bytes int) error }); ok {
		_ = tcp.SetWriteBuffer(streamBuffer) // if it fails, the stream works and takes more memory
	}
}

// PreventEviction keeps the connection open even if there are too many. c may be nil.
func (c *Tracked) PreventEviction() {
	if c != nil {
		c.fromPeer.Store(true)
	}
}
