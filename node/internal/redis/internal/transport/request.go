package transport

import "time"

// The Conn of an HTTP request is never served. Its session uses it to reserve memory and to track deliveries.

// acknowledgeTime limits AwaitDeliveries.
const acknowledgeTime = 5 * time.Second

// IsClosing reports whether CloseAfterReplies has been called.
func (c *Conn) IsClosing() bool { return c.closing }

// ReleaseRequests releases the memory from Reserve.
func (c *Conn) ReleaseRequests() { c.requests.ShrinkTo(0) }

// AwaitDeliveries is called once a whole HTTP response has been written. If OnDelivered was called, it calls flush and
// waits for the client's acknowledgement. Otherwise the HTTP server could close the socket first, and elements that the
// client has received would be delivered again.
func (c *Conn) AwaitDeliveries(flush func() error) {
	if c.deliveries.unsent == nil || flush() != nil {
		return
	}
	c.noteSent()
	for began := time.Now(); c.hasUndelivered() && time.Since(began) < acknowledgeTime; {
		time.Sleep(time.Millisecond + time.Since(began)/8)
	}
}

func (c *Conn) hasUndelivered() bool {
	c.deliveries.mu.Lock()
	defer c.deliveries.mu.Unlock()
	c.checkDeliveries(nil)
	return len(c.deliveries.sent) > 0
}
