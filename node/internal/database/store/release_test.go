package store

import (
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
)

func TestWhichHeadsAreReleased(t *testing.T) {
	withValue := func(size int) *head.Head {
		return &head.Head{Entries: map[string]*head.Entry{"9/k": {Value: make([]byte, size)}}}
	}
	withResults := func(size int) *head.Head {
		return &head.Head{Ownership: head.Ownership{Marks: []head.Mark{{Results: make([]byte, size)}}}}
	}
	const never = 1000
	for name, c := range map[string]struct {
		head  *head.Head
		ticks int
	}{
		"none":          {nil, never},
		"empty":         {new(head.Head), never},
		"small entry":   {withValue(1), IdleTicks},
		"large entry":   {withValue(largeHead), largeHeadTicks},
		"hold":          {&head.Head{Holds: head.Holds{{Key: "9/k"}}}, IdleTicks},
		"small results": {withResults(maxKeptResults), never},
		"large results": {withResults(maxKeptResults + 1), IdleTicks},
	} {
		if ShouldRelease(c.head, c.ticks-1) || ShouldRelease(c.head, c.ticks) != (c.ticks != never) {
			t.Errorf("%s: the head is not released after exactly %d ticks", name, c.ticks)
		}
	}
}
