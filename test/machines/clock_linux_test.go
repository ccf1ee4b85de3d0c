//go:build system

package machines_test

import (
	"testing"
	"time"

	"github.com/protocol7/snakes/test/machines"
	"github.com/protocol7/snakes/test/support/clock"
)

// Nodes must stay available when the clocks of all machines jump together.
func TestNodesGoOnWhenClocksJump(t *testing.T) {
	program := clock.Build(t)
	// ahead moves the clocks while no node is running, and then interrupts the links, so that the
	// nodes must reconnect.
	ahead := func(d time.Duration) func(*machines.Machines) {
		return func(m *machines.Machines) {
			for _, n := range m.Nodes() {
				n.Freeze()
			}
			program.Move(t, d)
			for _, n := range m.Nodes() {
				n.Thaw()
			}
			m.Unplug(1)
			m.Unplug(2)
			m.AwaitState(time.Minute, "failed", m.Node(1), m.Node(0))
		}
	}
	plug := func(m *machines.Machines) { m.Plug(1, ""); m.Plug(2, "") }
	with := func(m *machines.Machines) {
		for _, n := range m.Nodes() {
			n.Binary = program.Binary
		}
		m.StartAll()
	}
	for _, s := range []machines.Story{
		{Name: "a day of sleep", Begin: with, Break: ahead(25 * time.Hour), Mend: plug},
		{
			Name:  "clocks are set right after the start",
			Begin: func(m *machines.Machines) { program.Move(t, -10*365*24*time.Hour); with(m) },
			Break: ahead(0),
			Mend:  plug,
		},
		{Name: "clocks are set back by a year", Begin: with, Break: ahead(-365 * 24 * time.Hour), Mend: plug},
	} {
		t.Run(s.Name, func(t *testing.T) {
			program.Move(t, 0)
			s.Run(t)
		})
	}
}
