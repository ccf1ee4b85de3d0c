package revisions

import (
	"time"

	"github.com/protocol7/snakes/replication"
)

// finding is what the chain of revisions proves about a key at some time.
type finding int

const (
	notCovered finding = iota
	wasAbsent
	hadValue // the value of the revision before that time
)

// resolve returns the state of a key at a time between two adjacent revisions. before is zero if there is no earlier
// revision. If there is no later one, after has only a link to the current record.
func resolve(before, after revision, at, horizon time.Time) finding {
	replaced := after.Replaced
	if !follows(before, after) {
		// An unrecorded delete proves that the key was absent from then on, if its tombstone has its own time.
		isDated := replaced.Kind == toTombstone && !replication.IsTombstoneAfter(replaced.Version.Version)
		if isDated && !replaced.Version.Time().After(at) {
			return wasAbsent
		}
		return notCovered
	}
	switch {
	case before.Erased:
		return notCovered
	case !before.version.IsZero() && !before.Deleted:
		return hadValue
	case replaced.Kind == toNothing && at.Before(horizon):
		return notCovered
	}
	return wasAbsent
}

// follows reports whether no write is known to be missing between two adjacent revisions. before may be zero.
//
// Concurrent writes have read the same record, so a link may point to a version below before.
func follows(before, after revision) bool {
	order := after.Replaced.Version.Compare(before.version)
	switch after.Replaced.Kind {
	case toValue, toTombstone:
		return order <= 0
	case toNothing: // a value that was known to the writer cannot have vanished without an unrecorded delete
		return order < 0 || order == 0 && (before.Deleted || before.version.IsZero())
	}
	// Repairs and changes of the TTL give a value a new version, but never that of a plain write.
	return after.isFound && !before.version.IsZero() && !after.version.IsPlainWrite() && before.hasSameValue(after)
}
