package engine

import (
	"maps"
	"slices"

	"github.com/protocol7/snakes/replication"
	"github.com/protocol7/snakes/replication/version"
)

// State is the stage in the life of a database:
//
//	Absent ──▶ Creating ──▶ Ready ──▶ Dropping ──▶ Absent
//	               └──────▶ Cancelled ───────────▶ Absent
//
// A database that has plain keys is Converting between Creating and Ready. A restore leads from Ready to Restoring
// and back. A database can be dropped in all three states.
//
// A node treats a database as absent as soon as it stores the tombstone of the head, which may not be
// committed yet. The head is therefore deleted only from states that have no other successor.
type State string

// The states of a database. Clients can use it only while it is Ready.
const (
	Absent     State = ""
	Creating   State = "creating"
	Cancelled  State = "cancelled"
	Converting State = "converting"
	Ready      State = "ready"
	Restoring  State = "restoring"
	Dropping   State = "dropping"
	// No head has the remaining states. Unreadable stands for a corrupt head, and Lost for a suspect
	// database without a head.
	Unreadable State = "unreadable"
	Lost       State = "lost"
)

// Settings are the options of a database.
type Settings struct {
	// Redeliver returns popped elements to their key if the reply does not reach the client.
	Redeliver bool `json:"redeliver,omitempty"`
}

// Control is the part of a head that is stored as JSON.
type Control struct {
	Settings
	State State `json:"state"`
	// Created is the random id of the creation. A stamp would repeat after a clock was set back. Confirmed
	// lists the members that have stopped their plain writes since.
	Created   int64    `json:"created"`
	Confirmed []string `json:"confirmed,omitempty"`
	// NeedsAll is set during a creation by a node that needs the confirmation of all nodes (A18).
	NeedsAll bool `json:"needs_all,omitempty"`
	// Hides matters only while database 0 is being created.
	Hides Hiding `json:"hides,omitempty"`
	// Converts is set during a creation that leads to Converting. Converted is the last key that has been converted.
	Converts  bool   `json:"converts,omitempty"`
	Converted string `json:"converted,omitempty"`
	// Copies is set if database 0 was created by admin.Catalogue.CopyZero.
	Copies bool `json:"copies,omitempty"`
	// ByReader is set if only clients with a read token have asked for the creation.
	ByReader bool `json:"by_reader,omitempty"`
	// Floor is the stamp of the last flush, and Swept is the floor up to which records have been deleted.
	Floor int64 `json:"floor"`
	Swept int64 `json:"swept"`
	// Keys is the number of client keys.
	Keys int64 `json:"keys"`
	// Turns maps a key to the origin of the node whose waiters get its next element.
	Turns map[string]uint64 `json:"turns,omitempty"`
	// Pins identifies the snapshots for which trimming is suspended.
	Pins    []uint64        `json:"pins,omitempty"`
	Restore RestoreProgress `json:"restore,omitzero"`
	// Handovers has at most one element for each recent writer, newest first.
	Handovers []Handover `json:"handovers,omitempty"`
	Ownership Ownership  `json:"ownership,omitzero"`
	// Reserved makes other nodes wait for an exclusive run.
	Reserved Reservation `json:"reserved,omitzero"`
}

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

// Entry is a write in a head. It is immutable, except that the lane sets IsStored and Flight.
type Entry struct {
	Stamp    int64
	Sequence uint64 // of the head that added it
	Writer   uint64 // the origin of that head

	// These fields are those of the write-back. Value may be nil if Omitted is set.
	ContentType string
	Value       []byte
	Ends        int64
	Omitted     Omission
	Cause       version.Cause
	IsDeleted   bool

	// These fields are not stored. IsHot is set if the entry has replaced another one, and Growth is the
	// disk space that its write-back adds. IsStored is set once a majority is known to have that write-back.
	IsHot    bool
	IsStored bool
	Growth   int64
	// Flight is the engine's handle of the write-back that is storing the entry, or nil.
	Flight any
}

// Size returns the approximate size of e with its value.
func (e *Entry) Size(key string) int64 { return e.StoredSize(key) + e.Omitted.Size }

// StoredSize returns the approximate number of bytes that e adds to a stored head, or to a write-back.
func (e *Entry) StoredSize(key string) int64 {
	if e.Omitted.Since != 0 {
		return int64(len(key) + EntryOverhead)
	}
	return int64(len(key) + len(e.Value) + EntryOverhead)
}

// Record returns the write-back of e, without a dot.
func (e *Entry) Record(key string) replication.Record {
	return replication.Record{
		Key:         key,
		Version:     version.Version{Timestamp: version.WriteBackAt(e.Stamp, e.Cause)},
		Deleted:     e.IsDeleted,
		ContentType: e.ContentType,
		Value:       e.Value,
		Ends:        e.Ends,
	}
}

// ID returns the random number that identifies h, or 0 for a missing head.
func (h *Head) ID() uint64 {
	if len(h.Lineage) == 0 {
		return 0
	}
	return h.Lineage[0]
}

// Follows reports whether h is other or its direct successor, and both are ready. Either may be nil.
func (h *Head) Follows(other *Head) bool {
	return h != nil && other != nil && h.State == Ready && other.State == Ready &&
		slices.Contains(h.Lineage[:min(len(h.Lineage), 2)], other.ID())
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
