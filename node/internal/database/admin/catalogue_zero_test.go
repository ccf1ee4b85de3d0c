package admin

import (
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
)

func TestTheNextStepForASharedDatabaseZero(t *testing.T) {
	for name, c := range map[string]struct {
		facts sharingFacts
		want  sharingStep
	}{
		"new cluster":                {sharingFacts{isPristine: true}, keepState},
		"new node, marked cluster":   {sharingFacts{isPristine: true, isMarked: true}, followMark},
		"finished upgrade":           {sharingFacts{}, finishUpgrade},
		"copy in progress":           {sharingFacts{state: head.Converting, isMarked: true}, followMark},
		"created":                    {sharingFacts{state: head.Ready, isMarked: true}, endSharing},
		"being dropped":              {sharingFacts{state: head.Dropping}, keepState},
		"absent for choice and drop": {sharingFacts{isDecided: true}, endSharing},
	} {
		if got := c.facts.nextStep(); got != c.want {
			t.Errorf("%s: got step %d, want %d", name, got, c.want)
		}
	}
}
