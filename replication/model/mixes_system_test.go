//go:build system

package model

import (
	"testing"
)

// Despite network faults and crashes, every acknowledged write, even at consistency level one, must
// survive: as the current value, in a value derived from it, or as a conflicting value.
func TestAcknowledgedValuesAreNeverLostSilently(t *testing.T) {
	holds(t, merging)
}

// Despite network faults and crashes, each update is applied once, in the order that the responses
// imply.
func TestUpdatesAreAppliedExactlyOnce(t *testing.T) { holds(t, adding) }

func TestTombstonesAreBoundedWhileMembersAreAway(t *testing.T) {
	inBubble := bubble(t, absence.run)
	for name, story := range map[string]absence{
		"crashed":                      {members: 3, away: "c"},
		"partitioned":                  {members: 3, away: "c", partitioned: true},
		"two of five":                  {members: 5, away: "de"},
		"two of five in one partition": {members: 5, away: "de", partitioned: true},
		"survivors restart":            {members: 3, away: "c", partitioned: true, restarted: "ab"},
	} {
		if err := inBubble(story); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestInvariantsHoldWithReplicas(t *testing.T) {
	for name, of := range map[string]mix{
		"everything": fleet, "deleting": fleetDeleting, "racing": fleetRacing, "expiring": fleetExpiring, "setting": fleetSetting,
	} {
		t.Run(name, func(t *testing.T) { holds(t, of) })
	}
}
