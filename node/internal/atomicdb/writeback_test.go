package atomicdb

import (
	"context"
	"slices"
	"testing"
)

// An entry that is wrongly marked as stored would leave the head without a write-back (A3).
func TestAnEntryIsMarkedAsStoredOnlyForItsOwnWriteBack(t *testing.T) {
	headOf := func(stamps map[string]int64) *head {
		h := &head{entries: make(map[string]*entry)}
		for key, stamp := range stamps {
			h.entries[key] = &entry{stamp: stamp}
		}
		return h
	}
	w := newWriteBacks(1, nil, nil, nil)
	want := func(h *head, stored ...string) {
		t.Helper()
		for key, e := range h.entries {
			if e.isStored != slices.Contains(stored, key) {
				t.Errorf("%s is marked as stored: %t", key, e.isStored)
			}
		}
		if w.stored != len(stored) {
			t.Errorf("%d entries count as stored, want %d", w.stored, len(stored))
		}
	}
	first := headOf(map[string]int64{"kept": 1, "replaced": 2, "dropped": 3, "outdated": 5, "pending": 6})
	w.noteHead(first, context.Background())
	written := func(key string, stamp int64) record { return (&entry{stamp: stamp}).record(key) }
	w.noteStored([]record{
		written("kept", 1), written("kept", 1), written("replaced", 2), written("dropped", 3),
		written("outdated", 4), written("unknown", 1),
	})
	want(first, "kept", "replaced", "dropped")

	decoded := headOf(map[string]int64{"kept": 1, "replaced": 7, "pending": 6, "new": 8})
	w.markStored(decoded)
	w.noteHead(decoded, context.Background())
	want(decoded, "kept")
}
