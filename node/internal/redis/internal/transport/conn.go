package transport

import (
	"errors"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/redis/internal/admission"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

const (
	// lingerTime is how long a client has to read the last replies.
	lingerTime = 500 * time.Millisecond
	// idleTime is how long after its last reply a connection closes without lingering. Pools do not notice that an
	// idle connection closes, and would delay every shutdown.
	idleTime = time.Second
)

// Handler processes the commands of a connection. Serve calls it from one goroutine.
type Handler interface {
	// ServeBatch reads the available commands with Conn.Next and replies with Conn.Reply. It returns
	// true if it stopped early and must be called again once the replies have been sent.
	ServeBatch() (hasMore bool)
	// RepliesSent is called when the replies no longer occupy memory.
	RepliesSent()
	// HoldsMemory reports whether the handler keeps reserved memory between batches.
	HoldsMemory() bool
	// InTransaction reports whether the client has started a transaction that a disconnect would fail.
	InTransaction() bool
	// Protocol returns the RESP version in which to encode replies.
	Protocol() int
}

// Conn is a Redis connection. Only Push, Idle, HasHungUp, Drain, Retire and Abort are safe for concurrent use.
type Conn struct {
	// Feed, unless nil, queues further messages whenever the pushed messages are queued. See WakeFeed.
	Feed func()
	// FeedFew is Feed for a Feeder, which calls it from another goroutine while the Handler is idle. It
	// must not block, and may call only AppendReply. It returns false if Feed must run instead.
	FeedFew func() bool

	// turn guards the fields below that are not safe for concurrent use. The serving goroutine holds it
	// except while serveSocket waits for the client, and keeps it when the connection has closed.
	turn    sync.Mutex
	hasTurn bool // only the serving goroutine uses it

	raw     *clientconn.Conn
	socket  *clientconn.Socket // set while serveSocket runs
	handler Handler

	in        *resp.Reader
	requests  admission.Reservation // for the arguments of the current batch
	readAhead readAhead
	spilled   spilled // encoded replies that precede out
	out       []byte  // encoded replies; empty only if spilled is empty too
	pooled    *[]byte // where out came from, see replyBuffers
	pushes    pushQueue

	deliveries deliveries

	deadline time.Time // the read deadline, apart from wake-ups; zero means none
	received int       // bytes since the deadline was set

	repliedAt time.Time // when the last batch was served or sent

	hasMore   bool // see Handler.ServeBatch
	closing   bool // no further command is executed
	draining  atomic.Bool
	drainedBy time.Time // zero until the serving goroutine has noticed the drain
	// lastCallEnd is set before draining. It points to the zero time after Drain, and otherwise to the
	// time until which a retiring connection accepts a new command.
	lastCallEnd atomic.Pointer[time.Time]
}

// New returns a Conn that reserves the memory for commands from requests, and the memory for reading
// ahead from ahead. The two must have different limiters, because input that has been read ahead can
// stay for long.
func New(raw *clientconn.Conn, limits resp.Limits, requests, ahead *admission.Account) *Conn {
	c := &Conn{raw: raw, requests: requests.NewReservation()}
	c.readAhead.memory = ahead.NewReservation()
	c.in = resp.NewReader(readerFunc(c.read), limits)
	c.in.Reserve = c.requests.Grow
	c.takeTurn()
	return c
}

// Refuse sends reply, whatever the client has requested, and closes raw. It does not block.
func Refuse(raw *clientconn.Conn, reply resp.Reply) {
	go func() { // ends after lingerTime
		_, _ = raw.Write(resp.Append(nil, reply, 2)) // fails if the client has disconnected
		linger(raw)
		_ = raw.Close()
	}()
}

// linger waits until the client has closed its side, for at most lingerTime. Closing with unread
// commands would send a reset, and the client could lose the last replies.
func linger(raw *clientconn.Conn) {
	if raw.CloseWrite() != nil {
		return
	}
	// Conn.wake interrupts the read like the deadline does, but must not end the wait.
	for end := time.Now().Add(lingerTime); time.Now().Before(end) && raw.SetReadDeadline(end) == nil; {
		if _, err := io.CopyN(io.Discard, raw, 64<<20); !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
	}
}

// Serve passes commands to h until either side ends the connection, and then closes it.
func (c *Conn) Serve(h Handler) {
	c.handler = h
	defer c.requests.ShrinkTo(0)
	defer c.readAhead.memory.ShrinkTo(0)
	defer c.raw.Close()
	defer c.pollDeliveries()
	for !c.closing && c.await() {
		c.serveBatch()
		c.serveSocket()
		hasReplies := len(c.out) > 0
		if hasReplies && c.isRetiring() {
			c.endWithReplies()
		}
		if c.send() != nil {
			return // the client has disconnected or is not reading
		}
		if hasReplies {
			c.repliedAt = time.Now()
		}
		c.noteSent()
	}
	if !c.draining.Load() || time.Since(c.repliedAt) < idleTime {
		linger(c.raw)
	}
}

func (c *Conn) serveBatch() {
	c.hasMore = c.handler.ServeBatch()
	c.FlushPushes()
	c.repliedAt = time.Now()
}

// serveSocket is the fast path of Serve, which needs fewer system calls per batch. It returns as soon
// as the connection needs more than reading a batch and writing its replies without blocking.
func (c *Conn) serveSocket() {
	if !c.deadline.IsZero() {
		return
	}
	defer c.takeTurn()
	c.raw.ServeSocket(func(socket *clientconn.Socket) (isDone bool) {
		c.takeTurn()
		c.socket = socket
		isWaiting := false
		defer func() {
			c.socket = nil
			if isWaiting {
				c.yieldTurn()
			}
		}()
		for {
			if len(c.out) > 0 && c.spilled.size == 0 && !c.draining.Load() {
				c.out = c.out[:copy(c.out, c.out[socket.Write(c.out):])]
			}
			hasWork := len(c.out) > 0 || c.hasMore || c.pushes.isPending()
			if hasWork || c.closing || c.holdsMemory() || c.draining.Load() {
				return true
			}
			c.noteSent()
			c.releaseReplies()
			c.raw.SetWaiting()
			if err := c.in.Fill(); err != nil {
				isWaiting = errors.Is(err, clientconn.ErrNothingArrived)
				return !isWaiting
			}
			if !c.raw.SetWorking() {
				c.closing = true // evicted: the client may resend these commands elsewhere
				return true
			}
			c.serveBatch()
		}
	})
}

// await blocks until there is work for serveBatch. It returns false if the connection must close.
func (c *Conn) await() bool {
	if c.hasMore {
		return true
	}
	c.requests.ShrinkTo(c.in.Reserved())
	switch holdsMemory := c.holdsMemory(); {
	case holdsMemory && (c.deadline.IsZero() || c.received >= clientconn.ProgressBytes):
		c.setDeadline(time.Now().Add(clientconn.ProgressTime))
	case !holdsMemory && !c.deadline.IsZero():
		c.setDeadline(time.Time{})
	}
	for {
		if c.draining.Load() && !c.awaitsMoreInput() {
			return false
		}
		if c.pushes.isPending() {
			return true
		}
		c.raw.SetWaiting()
		err := c.in.Fill()
		if !c.raw.SetWorking() {
			return false
		}
		isWakeUp := errors.Is(err, os.ErrDeadlineExceeded) && (c.deadline.IsZero() || time.Now().Before(c.deadline))
		if !isWakeUp {
			return err == nil
		}
		c.restoreDeadline()
	}
}

func (c *Conn) holdsMemory() bool { return c.requests.Held() > 0 || c.handler.HoldsMemory() }

func (c *Conn) setDeadline(t time.Time) {
	c.deadline = t
	c.received = 0
	c.restoreDeadline()
}

func (c *Conn) restoreDeadline() {
	_ = c.raw.SetReadDeadline(c.deadline) // fails only on a closed connection
}

// wake interrupts a blocked read.
func (c *Conn) wake() {
	_ = c.raw.SetReadDeadline(time.Now()) // fails only on a closed connection
}

// CloseAfterReplies closes the connection once the replies of the current batch have been sent.
func (c *Conn) CloseAfterReplies() { c.closing = true }

// Abort closes the connection without further replies. The client notices immediately, but Abort may
// block until the current batch has finished.
func (c *Conn) Abort() { _, _ = c.raw.CloseWrite(), c.raw.Close() }
