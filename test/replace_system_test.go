//go:build system

package test

import (
	"slices"
	"testing"
)

func TestTwentyMachinesAreReplacedInARow(t *testing.T) {
	for _, step := range replacements {
		t.Run(step.name, func(t *testing.T) {
			t.Parallel()
			replaceMachines(t, startSized(t, 3), slices.Repeat([]replacement{step}, 20))
		})
	}
}

func TestEveryMachineOfNineIsReplaced(t *testing.T) {
	replaceMachines(t, startSized(t, 9), slices.Repeat(replacements, 3)[:9])
}
