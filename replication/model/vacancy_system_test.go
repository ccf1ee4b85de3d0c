//go:build system

package model

import (
	"cmp"
	"math/rand/v2"
	"testing"

	"github.com/protocol7/snakes/test/support/seed"
)

func TestInvariantsHoldWhenSeatsAreVacated(t *testing.T) {
	inBubble := bubble(t, func(p program) outcome { return run(p, mutant{}) })
	total := make(stats)
	for seed := range seed.Series(cmp.Or(*programs, 40)) {
		p := newProgram(rand.New(rand.NewPCG(seed, 2)).IntN, []mix{vacating, vacating, abandoning}[seed%3])
		out := inBubble(p)
		if out.err != nil {
			t.Fatalf("program %d: %v\n%v", seed, out.err, p)
		}
		total.add(out.stats)
	}
	if t.Logf("%v", total); total["vacated seats"] == 0 {
		t.Error("no seat was vacated")
	}
}
