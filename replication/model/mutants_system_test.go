//go:build system

package model

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// most is how many programs a mutant may survive.
const most = 2000

// The default tier runs only a few programs of this mix, in TestInvariantsHoldInManyPrograms.
func TestInvariantsHoldUnderAllFaults(t *testing.T) { holds(t, everything) }

// The model detects each mutant, most of them after a few programs. The same programs must pass without
// the mutant, because a false alarm would otherwise count as a detection.
func TestModelDetectsEachMutant(t *testing.T) {
	if !runMutants {
		t.Skip("mutants are too slow with the race detector, and it adds nothing to this test")
	}
	for _, name := range slices.Sorted(maps.Keys(mutants)) {
		m := mutants[name]
		t.Run(name, func(t *testing.T) {
			inBubble := bubble(t, func(p program) outcome { return run(p, m) })
			withoutMutant := bubble(t, func(p program) outcome { return run(p, mutant{}) })
			fell := 0
			for seed := range uint64(cmp.Or(*programs, most)) {
				p := newProgram(rand.New(rand.NewPCG(seed, 1)).IntN, *cmp.Or(m.mix, &everything))
				if control := withoutMutant(p); control.err != nil {
					t.Fatalf("program %d fails without the mutant: %v\n%v", seed, control.err, p)
				}
				out := inBubble(p)
				if out.err == nil {
					continue
				}
				if fell++; fell == 1 {
					t.Logf("fell after %d programs: %v", seed+1, out.err)
				}
				if *programs == 0 {
					return
				}
			}
			t.Logf("fell in %d of %d programs", fell, *programs)
			if fell == 0 {
				t.Error("goes unnoticed")
			}
		})
	}
}
