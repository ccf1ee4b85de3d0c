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

// control is the part of a head that is stored as JSON.
type control struct {
	Settings
	State State `json:"state"`
	// Created is the random id of the creation. A stamp would repeat after a clock was set back. Confirmed
	// lists the members that have stopped their plain writes since.
	Created   int64    `json:"created"`
	Confirmed []string `json:"confirmed,omitempty"`
	// NeedsAll is set during a creation by a node for which Catalogue.needsAll is true.
	NeedsAll bool `json:"needs_all,omitempty"`
	// Hides matters only while database 0 is being created.
	Hides hiding `json:"hides,omitempty"`
	// Converts is set during a creation that leads to Converting. Converted is the last key that has been converted.
	Converts  bool   `json:"converts,omitempty"`
	Converted string `json:"converted,omitempty"`
	// Copies is set if database 0 was created by Catalogue.CopyZero.
	Copies bool `json:"copies,omitempty"`
	// ByReader is set if only clients with a read token have asked for the creation. See maxFirstUses.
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
	Restore restoreProgress `json:"restore,omitzero"`
	// Handovers has at most one element for each recent writer, newest first.
	Handovers []handover `json:"handovers,omitempty"`
	Ownership ownership  `json:"ownership,omitzero"`
	// Reserved makes other nodes wait for an exclusive run.
	Reserved reservation `json:"reserved,omitzero"`
}

const (
	// recentHeads is the length of the lineage.
	recentHeads = 32
	// entryOverhead is the approximate size of an entry without its key and value.
	entryOverhead = 64
)

// head is a decoded head. Only the round that builds it may modify it.
type head struct {
	control
	sequence uint64 // counts the commits
	stamp    int64  // of the last transaction
	writer   uint64 // the origin of the node that has committed it
	// lineage has the random ids of this head and its recent predecessors, newest first.
	lineage []uint64
	entries map[string]*entry
	holds   holds
}

// entry is a write in a head. It is immutable, except that the lane sets isStored and flight.
type entry struct {
	stamp    int64
	sequence uint64 // of the head that added it
	writer   uint64

	isDeleted   bool
	cause       version.Cause
	contentType string
	value       []byte
	ends        int64
	omitted     omission

	// These fields are not stored. isHot is set if the entry has replaced another one, and growth is the
	// disk space that its write-back adds. isStored is set once a majority is known to have that write-back.
	isHot    bool
	growth   int64
	isStored bool
	// flight is the write-back that is storing the entry, or nil.
	flight *flightResult
}

// size returns the approximate size of e with its value.
func (e *entry) size(key string) int64 { return e.storedSize(key) + e.omitted.size }

// storedSize returns the approximate number of bytes that e adds to a stored head, or to a write-back.
func (e *entry) storedSize(key string) int64 {
	if e.omitted.since != 0 {
		return int64(len(key) + entryOverhead)
	}
	return int64(len(key) + len(e.value) + entryOverhead)
}

// record returns the write-back of e, without a dot.
func (e *entry) record(key string) replication.Record {
	return replication.Record{
		Key:         key,
		Version:     version.Version{Timestamp: version.WriteBackAt(e.stamp, e.cause)},
		Deleted:     e.isDeleted,
		ContentType: e.contentType,
		Value:       e.value,
		Ends:        e.ends,
	}
}

// id returns the random number that identifies h, or 0 for a missing head.
func (h *head) id() uint64 {
	if len(h.lineage) == 0 {
		return 0
	}
	return h.lineage[0]
}

// follows reports whether h is other or its direct successor, and both are ready. Either may be nil.
func (h *head) follows(other *head) bool {
	return h != nil && other != nil && h.State == Ready && other.State == Ready &&
		slices.Contains(h.lineage[:min(len(h.lineage), 2)], other.id())
}

// isVisible reports whether a record is a value of the database.
func (h *head) isVisible(m replication.Meta) bool {
	return !m.Deleted && m.Version.IsWriteBack() && m.Version.Wall > h.Floor
}

// successor returns a modifiable copy of h with the given id, without entries.
func (h *head) successor(id, writer uint64) *head {
	next := &head{
		control:  h.control,
		sequence: h.sequence + 1,
		stamp:    h.stamp,
		writer:   writer,
		lineage:  append([]uint64{id}, h.lineage[:min(len(h.lineage), recentHeads-1)]...),
		holds:    slices.Clone(h.holds),
	}
	next.Confirmed = slices.Clone(h.Confirmed)
	next.Turns = maps.Clone(h.Turns)
	return next
}

func (h *head) isCreated() bool {
	return h.State != Absent && h.State != Creating && h.State != Cancelled
}

// hasPlainValues reports whether the values of a database are those of its live records, whatever their versions.
func (h *head) hasPlainValues() bool {
	return h.State == Converting || h.State == Creating && h.Converts
}
