package membership

import (
	"testing"
	"time"
)

func TestVacancyInheritsTheDowntimeOfItsMember(t *testing.T) {
	m, _ := alone(t)
	addMembers(t, m, "6", "7")
	change, _ := m.ledger.Roster().Vacate(nodeID("6"))
	began := time.Now()
	for hours, id := range []string{change.Remove, change.Remove, change.Add} {
		m.keeper.addAbsence(map[string]bool{id: true}, began.Add(time.Duration(hours)*time.Hour))
	}
	if got := m.keeper.absentFor(change.Add); got != 2*time.Hour {
		t.Errorf("got %v, want two hours", got)
	}
}
