package node

import (
	"testing"

	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// Undraining must not cancel the drain of a leaving node, and a drained node stays drained if its
// leave fails.
func TestDrainAndLeaveDoNotUndoEachOther(t *testing.T) {
	a := run(t, Config{Name: "a"})
	nodetest.AwaitStates(t, "1: alive", a)
	a.isLeaving.Store(true)
	if err := a.Undrain(); err != errkind.ErrLeaving {
		t.Errorf("undrain of a node that leaves: got %v, want %v", err, errkind.ErrLeaving)
	}
	if err := a.Drain(); err != nil {
		t.Fatal(err)
	}
	a.setLeaving(false)
	nodetest.AwaitStates(t, "1: draining", a)
	if err := a.Undrain(); err != nil {
		t.Fatal(err)
	}
	a.setLeaving(true)
	nodetest.AwaitStates(t, "1: draining", a)
	a.setLeaving(false)
	nodetest.AwaitStates(t, "1: alive", a)
}
