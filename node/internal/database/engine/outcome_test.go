package engine

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestHandoversOutlastTheLineage(t *testing.T) {
	const self, rival, third = 1, 2, 3
	lastID := uint64(0)
	extend := func(h *head, writers ...uint64) *head {
		for _, writer := range writers {
			for range 2 * recentHeads {
				lastID++
				next := h.successor(lastID, writer)
				next.noteHandover(h)
				h = next
			}
		}
		return h
	}
	base := extend(new(head), rival, self)
	next := base.successor(1<<40, self)
	next.noteHandover(base)

	if h := extend(next, rival, third, rival); !h.descendsFrom(next) {
		t.Error("a commit that other nodes have built on is not found")
	}
	if h := extend(base, rival, third, rival); h.descendsFrom(next) || !h.excludes(base, next) {
		t.Error("an overtaken commit is not excluded")
	}
	// The successor of a rival's head may be this node's, so its handover proves nothing.
	foreign := extend(new(head), rival)
	own := foreign.successor(1<<41, self)
	own.noteHandover(foreign)
	if h := extend(own, self); h.excludes(foreign, own) {
		t.Error("a commit that is part of the chain is excluded")
	}
}

// TestOvertakenCommitsAreResolved compares the verdicts with the true ancestry in random trees of heads.
func TestOvertakenCommitsAreResolved(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	const self = 100
	for range 2000 {
		writers := []uint64{1, 3, 4 * maxHandovers}[random.IntN(3)]
		pause := []time.Duration{time.Millisecond, time.Second}[random.IntN(2)]
		extend := func(h *head, writer uint64) *head {
			next := h.successor(random.Uint64(), writer)
			next.stamp += int64(pause)
			next.noteHandover(h)
			return next
		}
		branch := []*head{extend(new(head), 0)}
		for range random.IntN(4) {
			branch = append(branch, extend(branch[len(branch)-1], random.Uint64N(writers)))
		}
		base := branch[len(branch)-1]
		next := extend(base, self)
		branch = append(branch, next)
		fork := branch[random.IntN(len(branch))]
		h := fork
		for range random.IntN([]int{4, 3 * recentHeads}[random.IntN(2)]) {
			h = extend(h, random.Uint64N(writers))
		}
		isCommitted := h.descendsFrom(next)
		isExcluded := !isCommitted && (h.excludes(base, next) || h.hasAllHandoversSince(next))
		isOpen := slices.Contains(base.lineage, h.id())
		mustKnow := writers < maxHandovers && pause < time.Second || h.sequence < recentHeads
		if isCommitted && fork != next || isExcluded && (fork == next || isOpen) ||
			mustKnow && !isCommitted && !isExcluded && !isOpen {
			t.Fatalf("head %d, which forks at %d, reports commit %d as committed: %t, excluded: %t",
				h.sequence, fork.sequence, next.sequence, isCommitted, isExcluded)
		}
	}
}
