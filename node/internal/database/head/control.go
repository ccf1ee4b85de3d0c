package head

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
	// Redelivery returns popped elements to their key if the reply does not reach the client. By default, it applies
	// to the jobs of known libraries. Redeliver extends it to all elements, and NoRedelivery switches it off. At most
	// one is set.
	Redeliver bool `json:"redeliver,omitempty"`
	// NoRedelivery needs membership.NoRedelivery, because release 1.15.0 drops it from the heads that it commits.
	NoRedelivery bool `json:"no_redelivery,omitempty"`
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

// Hiding states whether the creation of database 0 may hide the keys without a number from Redis clients.
type Hiding int

// The values of Hiding.
const (
	HideNothing Hiding = iota
	// HideIfPristine becomes HideNothing when a member confirms that is not pristine. If all members are, only
	// HTTP clients can have written those keys.
	HideIfPristine
	HideAll
)

// RestoreProgress identifies the latest restore of a database, and counts its committed steps.
type RestoreProgress struct {
	ID    uint64 `json:"id"`
	Steps uint64 `json:"steps"`
}

// Reservation is the zero value unless an exclusive run is in progress.
type Reservation struct {
	Node string `json:"node"` // the id of the node of that run
	ID   uint64 `json:"id"`
}
