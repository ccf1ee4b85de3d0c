package transport

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/protocol7/snakes/node/internal/frontend/clientconn"
	"github.com/protocol7/snakes/node/internal/redis/resp"
)

const (
	// maxPooledBuffer is the largest reply buffer that is reused.
	maxPooledBuffer = 256 << 10
	// maxPooledBuffers is how many buffers of one batch are reused. The pool is outside all memory limits until the
	// garbage collector empties it.
	maxPooledBuffers = 128
	// stallTime is how long a write may block before the node starts to read ahead.
	stallTime = 50 * time.Millisecond
	// maxPushes is how many pushed messages may wait for a client.
	maxPushes = 1024
)

// replyBuffers holds the reply buffers that no connection uses. A connection has buffers only from its first
// reply until the batch has been sent.
var replyBuffers = sync.Pool{New: func() any { return new([]byte) }}

// spilled holds the parts of large replies.
type spilled struct {
	parts   [][]byte
	size    int       // of all parts
	buffers []*[]byte // for the parts that came from replyBuffers
}

// Reply queues the reply to the next command. It keeps long strings of the reply until they have been sent.
func (c *Conn) Reply(reply resp.Reply) {
	c.takeBuffer()
	e := resp.Encoder{Version: c.handler.Protocol(), Spill: c.spill}
	c.out = e.Append(c.out, &reply)
}

// spill implements resp.Encoder.Spill.
func (c *Conn) spill(out, text []byte) []byte {
	s := &c.spilled
	s.parts = append(s.parts, out, text)
	s.size += len(out) + len(text)
	if len(s.buffers) < maxPooledBuffers {
		*c.pooled = out
		s.buffers = append(s.buffers, c.pooled)
	}
	c.pooled = replyBuffers.Get().(*[]byte)
	if text == nil { // the next buffer will probably be filled too
		return slices.Grow(*c.pooled, resp.FullBuffer+resp.SmallWord)
	}
	return *c.pooled
}

// writeQueued writes the spilled parts, which it then releases, and out.
func (c *Conn) writeQueued() error {
	if c.spilled.size == 0 {
		_, err := c.raw.Write(c.out)
		return err
	}
	err := c.raw.WriteParts(append(c.spilled.parts, c.out))
	for _, buffer := range c.spilled.buffers {
		recycleBuffer(buffer)
	}
	c.spilled = spilled{}
	return err
}

func recycleBuffer(buffer *[]byte) {
	if cap(*buffer) <= maxPooledBuffer {
		*buffer = (*buffer)[:0]
		replyBuffers.Put(buffer)
	}
}

func (c *Conn) takeBuffer() {
	if c.pooled == nil {
		c.pooled = replyBuffers.Get().(*[]byte)
		c.out = *c.pooled
	}
}

// Buffered returns the size of the queued replies in bytes.
func (c *Conn) Buffered() int { return c.spilled.size + len(c.out) }

// Push sends a message that is not the reply to a command, such as a notification. Messages are sent
// in order, after the replies of the current batch. Push does not block. If too many messages are
// waiting, it drains the connection, so that the client does not miss a message unnoticed.
func (c *Conn) Push(message resp.Reply) {
	if c.pushes.add(message) {
		c.wake()
	} else {
		c.Drain()
	}
}

// FlushPushes queues the pushed messages now, ahead of further replies.
func (c *Conn) FlushPushes() {
	for _, message := range c.pushes.take() {
		c.Reply(message)
	}
	if c.Feed != nil {
		c.Feed()
	}
}

// send writes the replies at the end of a batch.
func (c *Conn) send() error {
	defer c.releaseReplies()
	return c.write()
}

// Flush writes the queued replies in the middle of a batch. After an error the connection is closed.
func (c *Conn) Flush() error {
	err := c.write()
	c.out = c.out[:0]
	if err != nil {
		c.closing = true
		c.deliveries.unsent = nil
		_ = c.raw.CloseWrite() // no reply may follow a partial one; it fails if the client is gone
	}
	c.noteSent()
	return err
}

// write writes the queued replies. While the write is blocked, it reads ahead.
func (c *Conn) write() error {
	if len(c.out) == 0 {
		return nil
	}
	var reading sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	reading.Add(1)
	stalled := time.AfterFunc(stallTime, func() {
		defer reading.Done()
		c.readAhead.fill(ctx, c.readWhileWriting)
	})
	err := c.writeQueued()
	if !stalled.Stop() {
		stop()
		c.wake()
		reading.Wait()
		c.restoreDeadline()
		c.received = clientconn.ProgressBytes // the time spent writing does not count against the client
	}
	return err
}

func (c *Conn) releaseReplies() {
	c.handler.RepliesSent()
	if c.pooled != nil {
		*c.pooled = c.out
		recycleBuffer(c.pooled)
	}
	c.out = nil
	c.pooled = nil
}

// pushQueue holds pushed messages until the serving goroutine sends them.
type pushQueue struct {
	pending atomic.Bool // messages is not empty, or WakeFeed was called

	mu         sync.Mutex // guards the fields below
	messages   []resp.Reply
	overflowed bool // a message was dropped, so all later ones are dropped too
}

// add queues a message. It returns false if the queue has overflowed.
func (q *pushQueue) add(message resp.Reply) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.overflowed = q.overflowed || len(q.messages) == maxPushes
	if q.overflowed {
		return false
	}
	q.messages = append(q.messages, message)
	q.pending.Store(true)
	return true
}

func (q *pushQueue) isPending() bool { return q.pending.Load() }

// take removes and returns all messages.
func (q *pushQueue) take() (messages []resp.Reply) {
	if !q.isPending() {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	messages = q.messages
	q.messages = nil
	q.pending.Store(false)
	return messages
}
