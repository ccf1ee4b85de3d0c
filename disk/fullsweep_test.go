//go:build system

package disk

import (
	"cmp"
	"testing"
)

func TestFullDiskAtAnyStepStillOpensAndLosesNothing(t *testing.T) {
	t.Parallel()
	need, _ := stepsThatNeedRoom(t)
	for _, step := range need {
		m := newRoomyMachine()
		m.fullFrom = step
		if err := cmp.Or(m.liveOnFullDisk(), m.checkFullDisk(0)); err != nil {
			t.Fatalf("full from step %d on: %v", step, err)
		}
	}
}
