package transport

import "time"

// drainTime is how long a draining connection waits for the rest of a pipeline or transaction.
const drainTime = 2 * time.Second

// Drain closes the connection once the commands that have started to arrive have been answered.
func (c *Conn) Drain() {
	c.lastCallEnd.Store(new(time.Time))
	c.draining.Store(true)
	c.wake()
}

// Retire is like Drain for a planned move of the client, which may first finish its transaction, or send
// one more batch within lastCall. The connection then ends together with a reply. Retire has no effect
// after Drain or another Retire.
func (c *Conn) Retire(lastCall time.Duration) {
	c.lastCallEnd.CompareAndSwap(nil, new(time.Now().Add(lastCall)))
	c.draining.Store(true)
	c.wake()
}

func (c *Conn) isRetiring() bool { return c.draining.Load() && !c.lastCallEnd.Load().IsZero() }

// isUnfinished reports whether the client is in the middle of a pipeline, or of a transaction that it
// may finish. A library that receives only some replies of a pipeline resends all of its commands.
func (c *Conn) isUnfinished() bool {
	return c.HasPendingInput() || c.isRetiring() && c.handler.InTransaction()
}

// awaitsMoreInput reports whether a draining connection should keep reading, and sets the deadline.
func (c *Conn) awaitsMoreInput() bool {
	if c.drainedBy.IsZero() {
		c.drainedBy = time.Now().Add(drainTime)
	}
	end := *c.lastCallEnd.Load()
	if c.isUnfinished() {
		end = c.drainedBy
	}
	c.setDeadline(end)
	return time.Now().Before(end)
}

// endWithReplies makes the queued replies the last ones of a retiring connection, unless the client
// has more to send.
func (c *Conn) endWithReplies() {
	if time.Now().Before(*c.lastCallEnd.Load()) {
		c.AwaitPendingInput()
	}
	if !c.hasMore && !c.isUnfinished() {
		c.raw.Cork()
		c.closing = true
	}
}
