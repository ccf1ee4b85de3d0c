package engine

import "testing"

func TestTheNextStepForASharedDatabaseZero(t *testing.T) {
	for name, c := range map[string]struct {
		facts sharingFacts
		want  sharingStep
	}{
		"new cluster":                {sharingFacts{isPristine: true}, keepState},
		"new node, marked cluster":   {sharingFacts{isPristine: true, isMarked: true}, followMark},
		"finished upgrade":           {sharingFacts{}, finishUpgrade},
		"copy in progress":           {sharingFacts{state: Converting, isMarked: true}, followMark},
		"created":                    {sharingFacts{state: Ready, isMarked: true}, endSharing},
		"being dropped":              {sharingFacts{state: Dropping}, keepState},
		"absent for choice and drop": {sharingFacts{isDecided: true}, endSharing},
	} {
		if got := c.facts.nextStep(); got != c.want {
			t.Errorf("%s: got step %d, want %d", name, got, c.want)
		}
	}
}
