package head

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestHandoversOutlastTheLineage(t *testing.T) {
	const self, rival, third = 1, 2, 3
	lastID := uint64(0)
	extend := func(h *Head, writers ...uint64) *Head {
		for _, writer := range writers {
			for range 2 * recentHeads {
				lastID++
				next := h.Successor(lastID, writer)
				next.NoteHandover(h)
				h = next
			}
		}
		return h
	}
	base := extend(new(Head), rival, self)
	next := base.Successor(1<<40, self)
	next.NoteHandover(base)

	if h := extend(next, rival, third, rival); !h.DescendsFrom(next) {
		t.Error("a commit that other nodes have built on is not found")
	}
	if h := extend(base, rival, third, rival); h.DescendsFrom(next) || !h.Excludes(base, next) {
		t.Error("an overtaken commit is not excluded")
	}
	// The successor of a rival's head may be this node's, so its handover proves nothing.
	foreign := extend(new(Head), rival)
	own := foreign.Successor(1<<41, self)
	own.NoteHandover(foreign)
	if h := extend(own, self); h.Excludes(foreign, own) {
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
		extend := func(h *Head, writer uint64) *Head {
			next := h.Successor(random.Uint64(), writer)
			next.Stamp += int64(pause)
			next.NoteHandover(h)
			return next
		}
		branch := []*Head{extend(new(Head), 0)}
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
		isCommitted := h.DescendsFrom(next)
		isExcluded := !isCommitted && (h.Excludes(base, next) || h.HasAllHandoversSince(next))
		isOpen := slices.Contains(base.Lineage, h.ID())
		mustKnow := writers < maxHandovers && pause < time.Second || h.Sequence < recentHeads
		if isCommitted && fork != next || isExcluded && (fork == next || isOpen) ||
			mustKnow && !isCommitted && !isExcluded && !isOpen {
			t.Fatalf("head %d, which forks at %d, reports commit %d as committed: %t, excluded: %t",
				h.Sequence, fork.Sequence, next.Sequence, isCommitted, isExcluded)
		}
	}
}
