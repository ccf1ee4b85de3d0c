package sentinel

import (
	"testing"
	"time"
)

// lagFor makes the other nodes find node i lagging for the given time.
func (c *cluster) lagFor(i int, d time.Duration) {
	c.change(func() { c.nodes[i].isLagging = true })
	time.Sleep(d)
	c.change(func() { c.nodes[i].isLagging = false })
	time.Sleep(2 * slowInterval)
}

func TestAMasterStepsDownOnlyIfItStaysSlow(t *testing.T) {
	simulate(t, 3, func(c *cluster) {
		c.wantMaster(0, 0, 1, 2)
		for range 3 {
			c.lagFor(0, 12*time.Second)
		}
		c.wantMaster(0, 0, 1, 2)
		c.lagFor(0, 25*time.Second)
		c.wantMaster(1, 0, 1, 2)
		c.change(func() {
			if got := c.nodes[0].releases; got != 1 {
				t.Errorf("the slow master released its clients %d times, want once", got)
			}
		})
	})
}

func TestTheRoleOfMasterDoesNotCirculateIfItsLoadIsTheCause(t *testing.T) {
	simulate(t, 3, func(c *cluster) {
		c.wantMaster(0, 0, 1, 2)
		c.lagFor(0, time.Minute)
		c.wantMaster(1, 0, 1, 2)
		c.lagFor(1, 10*time.Minute)
		c.wantMaster(1, 0, 1, 2)
	})
}

func TestASlowMasterStaysWithoutAReadySuccessor(t *testing.T) {
	simulate(t, 3, func(c *cluster) {
		c.wantMaster(0, 0, 1, 2)
		c.setHealth(1, Degraded)
		c.setHealth(2, Degraded)
		c.lagFor(0, time.Minute)
		c.change(func() {
			if got := c.nodes[0].releases; got != 0 {
				t.Errorf("the master released its clients %d times", got)
			}
		})
	})
}
