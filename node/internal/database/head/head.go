package head

import (
	"maps"
	"slices"

	"github.com/protocol7/snakes/replication"
)

const (
	// recentHeads is the length of the lineage.
	recentHeads = 32
	// EntryOverhead is the approximate size of an entry without its key and value.
	EntryOverhead = 64
)

// Head is a decoded head. Only the round that builds it may modify it.
type Head struct {
	Control
	Sequence uint64 // counts the commits
	Stamp    int64  // of the last transaction
	Writer   uint64 // the origin of the node that has committed it
	// Lineage has the random ids of this head and its recent predecessors, newest first.
	Lineage []uint64
	Entries map[string]*Entry
	Holds   Holds
}

// ID returns the random number that identifies h, or 0 for a missing head.
func (h *Head) ID() uint64 {
	if len(h.Lineage) == 0 {
		return 0
	}
	return h.Lineage[0]
}

// IsVisible reports whether a record is a value of the database.
func (h *Head) IsVisible(m replication.Meta) bool {
	return !m.Deleted && m.Version.IsWriteBack() && m.Version.Wall > h.Floor
}

// Successor returns a modifiable copy of h with the given id, without entries.
func (h *Head) Successor(id, writer uint64) *Head {
	next := &Head{
		Control:  h.Control,
		Sequence: h.Sequence + 1,
		Stamp:    h.Stamp,
		Writer:   writer,
		Lineage:  append([]uint64{id}, h.Lineage[:min(len(h.Lineage), recentHeads-1)]...),
		Holds:    slices.Clone(h.Holds),
	}
	next.Confirmed = slices.Clone(h.Confirmed)
	next.Turns = maps.Clone(h.Turns)
	return next
}

// IsCreated reports whether the creation of the database has succeeded.
func (h *Head) IsCreated() bool {
	return h.State != Absent && h.State != Creating && h.State != Cancelled
}

// HasPlainValues reports whether the values of a database are those of its live records, whatever their versions.
func (h *Head) HasPlainValues() bool {
	return h.State == Converting || h.State == Creating && h.Converts
}

// maxTurns limits Control.Turns.
const maxTurns = 64

// SetTurn gives the next element of a key to the waiters of the process with the given origin.
func (h *Head) SetTurn(key string, origin uint64) {
	if h.Turns == nil || len(h.Turns) >= maxTurns {
		h.Turns = make(map[string]uint64)
	}
	h.Turns[key] = origin
}
