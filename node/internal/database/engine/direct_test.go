package engine

import (
	"testing"

	"github.com/protocol7/snakes/node/internal/database/head"
)

// An entry may be in only one head, so a direct read must have examined each head up to the newest one (A14).
func TestDirectReadSkipsOnlyAHeadThatLeavesItsKeysUnchanged(t *testing.T) {
	var serial uint64
	after := func(h *head.Head, written string) *head.Head {
		serial++
		next := h.Successor(serial, 1)
		next.State = head.Ready
		next.Entries = map[string]*head.Entry{written: {Sequence: next.Sequence}}
		return next
	}
	base := after(new(head.Head), "9/read")
	unrelated := after(base, "9/other")
	overwritten := after(base, "9/read")
	flushed := after(base, "9/other")
	flushed.Floor++
	later := after(overwritten, "9/other")
	r := &round{base: base, cache: &cache{items: map[string]*item{"9/read": nil}}}
	for name, row := range map[string]struct {
		between, parent *head.Head // parent precedes the newest head
		want            bool
	}{
		"a write of another key":   {unrelated, unrelated, true},
		"a write of the key":       {overwritten, overwritten, false},
		"a flush":                  {flushed, flushed, false},
		"a rival of the true head": {unrelated, overwritten, false},
		"a further head":           {later, later, false},
		"an older commit":          {base, overwritten, false},
		"no commit":                {nil, unrelated, false},
	} {
		if got := r.isUnchangedUntil(after(row.parent, "9/other"), row.between); got != row.want {
			t.Errorf("%s: got %t, want %t", name, got, row.want)
		}
	}
}
