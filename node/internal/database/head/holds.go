package head

import (
	"fmt"
	"slices"

	"github.com/protocol7/snakes/replication/dbnumber"
)

// HoldID identifies a hold. It is never 0.
type HoldID uint64

// Hold keeps popped elements until their reply has been delivered.
type Hold struct {
	ID  HoldID
	Key string // from which the elements were popped
	// Due is when the elements return to Key, and Ends is the expiry time that it had. Both are in the format
	// of replication.Record.Ends.
	Due, Ends int64
	Elements  []byte // empty if they are in a record of their own
}

// Holds is the holds of a head, oldest first.
type Holds []Hold

// Size returns the approximate number of bytes that the holds add to their head.
func (h Holds) Size() (bytes int64) {
	for i := range h {
		bytes += int64(len(h[i].Key)+len(h[i].Elements)) + EntryOverhead
	}
	return bytes
}

// Contains reports whether the hold with the given id exists.
func (h Holds) Contains(id HoldID) bool {
	return slices.ContainsFunc(h, func(held Hold) bool { return held.ID == id })
}

// Rename moves the holds of one key to another one, in place.
func (h Holds) Rename(from, to string) {
	for i := range h {
		if h[i].Key == from {
			h[i].Key = to
		}
	}
}

// RecordKey returns the key of the record for the elements.
func (h Hold) RecordKey() string {
	return fmt.Sprintf("%s%s%016x", heldPrefix, Prefix(dbnumber.Of(h.Key)), h.ID)
}
