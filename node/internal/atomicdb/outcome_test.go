package atomicdb

import "testing"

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
