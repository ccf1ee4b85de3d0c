package clientconn

import (
	"net"
	"testing"
	"time"

	"github.com/protocol7/snakes/test/support/clock"
)

// Setting the wall clock must neither evict active clients nor protect idle ones.
func TestConnectionsAreNotMeasuredByTheWallClock(t *testing.T) {
	for _, set := range []time.Duration{-time.Hour, time.Hour} {
		d := newLimiter(connLimits{Connections: 1})
		here, _ := net.Pipe()
		c, _ := d.tryAdd(here)
		c.SetWaiting(clock.Moved(time.Now(), -set)) // then the clock is set
		d.evictIdle(nil)
		if open, _ := d.Stats(); open != 1 {
			t.Errorf("with the clock set by %v, a connection has to make way that has just come", set)
		}
		c.SetWaiting(clock.Moved(time.Now().Add(-2*evictableAfter), -set))
		d.evictIdle(nil)
		if open, _ := d.Stats(); open != 0 {
			t.Errorf("with the clock set by %v, a connection that keeps the node waiting makes no way", set)
		}
	}
}
