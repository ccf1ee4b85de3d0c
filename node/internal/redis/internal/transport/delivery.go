package transport

import (
	"sync"
	"time"
)

// deliveryInterval is how often an idle connection checks for acknowledgements. Clients delay them for up to
// 40 ms on Linux.
const deliveryInterval = 50 * time.Millisecond

// deliveries tracks the replies whose arrival at the client matters.
type deliveries struct {
	unsent []func() // only the serving goroutine uses it

	mu         sync.Mutex // guards the fields below
	sent       []delivery // oldest first
	isChecking bool       // a timer is running
}

type delivery struct {
	position uint64 // of the end of the replies in the byte stream
	notify   []func()
}

// OnDelivered calls notify once the client's machine has acknowledged the replies of the current batch. That
// never happens if the connection fails first. notify must not block.
func (c *Conn) OnDelivered(notify func()) { c.deliveries.unsent = append(c.deliveries.unsent, notify) }

// noteSent is called when all replies have been written to the socket.
func (c *Conn) noteSent() {
	d := &c.deliveries
	if d.unsent == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	c.checkDeliveries(d.unsent)
	d.unsent = nil
}

// pollDeliveries is called by the timer, and before the connection closes.
func (c *Conn) pollDeliveries() {
	d := &c.deliveries
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isChecking = false
	if len(d.sent) > 0 {
		c.checkDeliveries(nil)
	}
}

// checkDeliveries starts to track the replies that have just been sent, if any, and reports those that have
// arrived. The caller holds the mutex.
func (c *Conn) checkDeliveries(justSent []func()) {
	d := &c.deliveries
	acknowledged, pending, ok := c.raw.Delivery()
	if !ok {
		d.sent = nil
		return
	}
	if justSent != nil {
		d.sent = append(d.sent, delivery{acknowledged + pending, justSent})
	}
	for len(d.sent) > 0 && (pending == 0 || acknowledged >= d.sent[0].position) {
		for _, notify := range d.sent[0].notify {
			notify()
		}
		d.sent = d.sent[1:]
	}
	if len(d.sent) > 0 && !d.isChecking {
		d.isChecking = true
		time.AfterFunc(deliveryInterval, c.pollDeliveries)
	}
}
