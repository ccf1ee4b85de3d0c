package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/version"
)

// Period is an interval relative to the start of a history.
type Period struct{ From, To time.Duration }

// contains reports whether o started and finished within p.
func (p Period) contains(o Operation) bool { return p.From < o.Start && o.End < p.To }

// Check returns the violations of the cluster's invariants that are visible in a history. It
// examines each operation by itself, and the order of each key's versions. OrderOf checks
// linearizability.
func Check(operations []Operation) []Violation {
	var wrong []Violation
	byKey := map[string][]Operation{}
	for _, o := range operations {
		byKey[o.Key] = append(byKey[o.Key], o)
		if o.Note != "" {
			wrong = append(wrong, Violationf(InvalidResponse, "%v: %s", o, o.Note))
		}
	}
	for key, past := range byKey {
		slices.SortFunc(past, func(a, b Operation) int { return cmp.Compare(a.Start, b.Start) })
		k := &keyChecker{key: key, setting: Settings[past[0].Setting], past: past}
		switch {
		case k.setting.Counts:
			k.checkCounts()
		case !k.setting.Mixed: // only OrderOf can judge a mixed key
			k.checkValues()
			if k.setting.Quorate {
				k.checkReads()
			}
		}
		wrong = append(wrong, k.wrong...)
	}
	Sort(wrong)
	return wrong
}

// keyChecker checks the operations of one key.
type keyChecker struct {
	key     string
	setting Setting
	past    []Operation // sorted by start time
	wrong   []Violation
}

func (k *keyChecker) report(anomaly Anomaly, format string, args ...any) {
	k.wrong = append(k.wrong, Violationf(anomaly, format, args...))
}

// checkValues verifies that every value read comes from a write that was not rejected, that a write
// gives its value at most two versions, and that a version has one value (I6).
//
// In a cluster, the versions of updates do not count. Each read repair or pull that a promise blocks
// rewrites the current value as an update, so their number has no limit after a crash.
func (k *keyChecker) checkValues() {
	puts := map[uint64]Operation{}
	for _, o := range k.past {
		if o.Kind == Put {
			puts[o.Value] = o
		}
	}
	versions := map[uint64][]version.Version{}
	values := map[version.Version]Operation{}
	for _, o := range k.past {
		if o.Kind == Get && o.Value != 0 { // including reads that a test has marked as unknown
			origin, known := puts[o.Value]
			switch {
			case !known || origin.Start >= o.End:
				k.report(PhantomValue, "%v: returned a value that no client had written", o)
				continue
			case origin.Outcome == Refused:
				k.report(PhantomValue, "%v: returned the value of a rejected write: %v", o, origin)
			}
		}
		if o.Outcome != Done || o.Version.IsZero() {
			continue
		}
		if other, taken := values[o.Version]; taken && (other.Value != o.Value) {
			k.report(AmbiguousVersion, "%v: has the version of another value: %v", o, other)
		}
		values[o.Version] = o
		if o.Value != 0 && !slices.Contains(versions[o.Value], o.Version) {
			versions[o.Value] = append(versions[o.Value], o.Version)
		}
	}
	for value, all := range versions {
		all = slices.DeleteFunc(all, version.Version.MayBeUpdate)
		if len(all) > 2 && !k.setting.Conditional {
			k.report(AmbiguousVersion, "%s: value %d was seen at %d versions: %v", k.key, value, len(all), all)
		}
	}
}

// CompareWrites is like v.Compare(w), except that two versions of one write in a database are equal. A write gets a
// second version if two nodes store its record, and reads can then return the two in any order.
func CompareWrites(v, w version.Version) int {
	if v.IsSameWrite(w) {
		return 0
	}
	return v.Compare(w)
}

// floor is the oldest state that a read may return.
type floor struct {
	version version.Version
	// above excludes version itself. A read has found the key absent, so a newer delete exists.
	above bool
	// why is the operation that established the floor.
	why Operation
}

// anomaly classifies a read that returned an older state than f.
func (f floor) anomaly() Anomaly {
	switch f.why.Kind {
	case Get:
		return NonMonotonicRead
	case Remove:
		return RevivedKey
	}
	return StaleRead
}

func (f floor) isBelow(g floor) bool {
	if c := CompareWrites(f.version, g.version); c != 0 {
		return c < 0
	}
	return !f.above && g.above
}

// checkReads verifies that no read returns a value older than one acknowledged or read before it.
func (k *keyChecker) checkReads() {
	ended := slices.SortedFunc(slices.Values(k.past), func(a, b Operation) int { return cmp.Compare(a.End, b.End) })
	var now floor
	next := 0 // the first operation in ended that has not raised the floor yet
	starts := map[Operation]floor{}
	for _, o := range k.past {
		for ; next < len(ended) && ended[next].End < o.Start; next++ {
			if f := k.raisedBy(ended[next], starts[ended[next]]); now.isBelow(f) {
				now = f
			}
		}
		starts[o] = now
		if o.Kind == Get && o.Answered() && !(k.setting.Redis && o.Version.IsZero()) {
			k.checkRead(o, now)
		}
	}
}

// raisedBy returns the floor that the finished operation o establishes. began is the floor at its
// start.
func (k *keyChecker) raisedBy(o Operation, began floor) floor {
	switch {
	case o.Outcome == Done:
		return floor{version: o.Version, why: o}
	case o.Outcome == Absent && !began.version.IsZero() && began.why.Kind != Remove:
		return floor{version: began.version, above: true, why: o}
	}
	return floor{}
}

func (k *keyChecker) checkRead(o Operation, f floor) {
	switch {
	case o.Outcome == Absent:
		if !f.above && f.why.Kind != Remove && !f.version.IsZero() && !MayBeDeleted(k.past, f.version, o.End) {
			k.report(f.anomaly(), "%v: found no value after %v", o, f.why)
		}
	case f.above && CompareWrites(o.Version, f.version) <= 0:
		k.report(f.anomaly(), "%v: returned a value that was already deleted: %v", o, f.why)
	case CompareWrites(o.Version, f.version) < 0:
		k.report(f.anomaly(), "%v: returned a value older than %v", o, f.why)
	}
}

// MayBeDeleted reports whether the operations of a key may have deleted its version v by the given time.
func MayBeDeleted(past []Operation, v version.Version, by time.Duration) bool {
	return slices.ContainsFunc(past, func(o Operation) bool {
		mayBeNewer := o.Outcome == Unknown || CompareWrites(o.Version, v) >= 0
		return o.Kind == Remove && o.mayHaveWritten() && o.Start < by && mayBeNewer
	})
}
