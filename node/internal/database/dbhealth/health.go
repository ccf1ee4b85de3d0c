package dbhealth

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/token"
)

// Record is one node's view of a database.
type Record = client.DatabaseHealth

// The values of Record.State that reports distinguish. The others are those of engine.State.
const (
	Ready      = "ready"
	Converting = "converting"
	Restoring  = "restoring"
	Unreadable = "unreadable"
	Lost       = "lost"     // only the mark of a suspect database is left
	Pending    = "pending"  // listed in --atomic-db, and not created yet
	Ordinary   = "ordinary" // listed in --atomic-db, but its plain keys are not converted yet
)

// The values in Record.Warnings.
const (
	Suspect = "suspect" // a recovery may have left parts of transactions
	Stalled = "stalled" // the node's write-backs keep failing
)

// Has reports whether a database has the given state or warning.
func Has(r Record, condition string) bool {
	return r.State == condition || slices.Contains(r.Warnings, condition)
}

// Numbers returns the databases that have the given state or warning.
func Numbers(all []Record, condition string) (numbers []int) {
	for _, r := range all {
		if Has(r, condition) {
			numbers = append(numbers, r.Number)
		}
	}
	return numbers
}

// IsVisible reports whether all keys of a database are in the scope of a token.
func IsVisible(viewer token.Grant, number int) bool {
	return strings.HasPrefix(strconv.Itoa(number)+"/", viewer.Prefix)
}

// Visible returns the records that viewer may see. It does not modify all.
func Visible(viewer token.Grant, all []Record) []Record {
	return slices.DeleteFunc(slices.Clone(all), func(r Record) bool { return !IsVisible(viewer, r.Number) })
}

// Builder collects records by their numbers.
type Builder map[int]Record

// Warn adds a warning to a database. Its state must have been set before, or else it counts as lost.
func (b Builder) Warn(number int, warning string) {
	r := b[number]
	r.State = cmp.Or(r.State, Lost)
	r.Warnings = append(r.Warnings, warning)
	b[number] = r
}

// Records returns the finished records in ascending order.
func (b Builder) Records() (all []Record) {
	for _, number := range slices.Sorted(maps.Keys(b)) {
		r := b[number]
		r.Number = number
		r.Unavailable = r.Unavailable || r.State == Converting || r.State == Restoring || r.State == Unreadable
		all = append(all, r)
	}
	return all
}
