package transport

// flushBytes is the size of the queued replies at which Overflow sends them.
const flushBytes = 32 << 10

// WakeFeed makes the serving goroutine call Feed soon. Any goroutine may call it, and it does not
// block.
func (c *Conn) WakeFeed() {
	if !c.pushes.pending.Swap(true) {
		c.wake()
	}
}

// AppendReply queues the bytes that encode appends to its argument.
func (c *Conn) AppendReply(encode func(out []byte) []byte) {
	c.takeBuffer()
	c.out = encode(c.out)
}

// Overflow sends the queued replies now if there are many. After an error the connection is closed.
func (c *Conn) Overflow() error {
	if c.Buffered() < flushBytes {
		return nil
	}
	return c.WriteShared(nil)
}

// WriteShared sends the queued replies and then data, without copying it. A large message for many
// subscribers therefore exists only once. After an error the connection is closed.
//
// Unlike send, it does not read ahead, because its caller may be serving a batch.
func (c *Conn) WriteShared(data []byte) error {
	err := c.writeQueued()
	c.out = c.out[:0]
	if err == nil && len(data) > 0 {
		_, err = c.raw.Write(data)
	}
	if err != nil {
		c.closing = true
		_ = c.raw.CloseWrite() // no reply may follow a partial one; it fails if the client is gone
	}
	return err
}
