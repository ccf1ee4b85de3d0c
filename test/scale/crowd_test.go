//go:build e2e

package scale

import (
	"testing"
	"time"
)

func TestThirtyMembersAgree(t *testing.T) {
	g := simulateCrowd(t, 30, true, 10*time.Second, 2*time.Minute)
	t.Logf("%s", g)
	if g.wrongly > 0 {
		t.Errorf("%d living members were taken out", g.wrongly)
	}
	// Each member sends one probe and one acknowledgement per second. Probing all other members
	// would take about sixty packets.
	if got := float64(g.idle.packets) / float64(g.members) / g.watched.Seconds(); got > 3 {
		t.Errorf("each member sends %.1f packets a second while nothing happens, want 2", got)
	}
	if got := float64(g.idle.streams+g.idle.messages) / float64(g.members) / g.watched.Seconds(); got > 0.2 {
		t.Errorf("each member opens %.1f streams or sends messages a second while nothing happens, want one now and then", got)
	}
}
