package history

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/protocol7/snakes/replication/version"
)

// Period is an interval relative to the start of a history.
type Period struct{ From, To time.Duration }

// contains reports whether o started and finished within p.
func (p Period) contains(o Operation) bool { return p.From < o.Start && o.End < p.To }

// Circumstances are the facts that the checker needs besides the operations.
type Circumstances struct {
	// Victims are the nodes that the fault hit.
	Victims []int
	// Minority maps nodes to a period during which they could not reach a majority.
	Minority map[int]Period
	// DiskLost is true if a node lost its data. Writes that only that node acknowledged may be
	// gone.
	DiskLost bool
	// Alone is true if there is only one node, which never gives a write a second version.
	Alone bool
	// Final holds the values that all nodes store after the round. Absent keys are omitted. If
	// Final is nil, the final state is not checked.
	Final map[string]Found
}

// Check returns the violations of the cluster's invariants that are visible in a history. It
// examines each operation by itself, and the order of each key's versions. OrderOf checks
// linearizability.
func Check(operations []Operation, c Circumstances) []Violation {
	var wrong []Violation
	byKey := map[string][]Operation{}
	for _, o := range operations {
		byKey[o.Key] = append(byKey[o.Key], o)
		if o.Note != "" {
			wrong = append(wrong, Violationf(InvalidResponse, "%v: %s", o, o.Note))
		}
		// I7: a node without a majority must not complete a quorum operation.
		isolated, inMinority := c.Minority[o.Node]
		if inMinority && Settings[o.Setting].Quorate && isolated.contains(o) && o.Answered() {
			wrong = append(wrong, Violationf(ServedByMinority,
				"%v: served by a node that was partitioned from the majority", o))
		}
	}
	for key, last := range c.Final {
		if len(byKey[key]) == 0 {
			wrong = append(wrong, Violationf(PhantomValue,
				"%s: the final value is %d at %v, although no client wrote this key", key, last.Value, last.Version))
		}
	}
	for key, past := range byKey {
		k := newKeyChecker(key, past, c)
		if k.setting.Counts {
			k.checkCounts()
			wrong = append(wrong, k.wrong...)
			continue
		}
		if k.setting.Mixed {
			k.checkFinal()
			wrong = append(wrong, k.wrong...)
			continue
		}
		k.checkValues()
		if k.setting.Quorate {
			k.checkReads()
		} else if k.setting.W == "?w=all" {
			k.checkReadsAfterWrites()
		}
		k.checkReplicas()
		k.checkFinal()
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
	c       Circumstances
	wrong   []Violation
}

func newKeyChecker(key string, past []Operation, c Circumstances) *keyChecker {
	slices.SortFunc(past, func(a, b Operation) int { return cmp.Compare(a.Start, b.Start) })
	return &keyChecker{key: key, setting: Settings[past[0].Setting], past: past, c: c}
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
	most := 2
	if last, there := k.c.Final[k.key]; k.c.Alone {
		most = 1
		if there {
			versions[last.Value] = []version.Version{last.Version}
		}
	}
	for _, o := range k.past {
		if o.Kind == Get && o.Value != 0 { // including reads that MarkUnknown has marked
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
		if !k.c.Alone {
			all = slices.DeleteFunc(all, version.Version.MayBeUpdate)
		}
		if len(all) > most && !k.setting.Conditional {
			k.report(AmbiguousVersion, "%s: value %d was seen at %d versions: %v", k.key, value, len(all), all)
		}
	}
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
	if c := f.version.Compare(g.version); c != 0 {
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
		if !f.above && f.why.Kind != Remove && !f.version.IsZero() && !k.mayBeDeleted(f.version, o.End) {
			k.report(f.anomaly(), "%v: found no value after %v", o, f.why)
		}
	case f.above && o.Version.Compare(f.version) <= 0:
		k.report(f.anomaly(), "%v: returned a value that was already deleted: %v", o, f.why)
	case o.Version.Compare(f.version) < 0:
		k.report(f.anomaly(), "%v: returned a value older than %v", o, f.why)
	}
}

// mayBeDeleted reports whether version v may have been deleted by the given time.
func (k *keyChecker) mayBeDeleted(v version.Version, by time.Duration) bool {
	return slices.ContainsFunc(k.past, func(o Operation) bool {
		mayBeNewer := o.Outcome == Unknown || o.Version.Compare(v) >= 0
		return o.Kind == Remove && o.mayHaveWritten() && o.Start < by && mayBeNewer
	})
}

// checkReadsAfterWrites verifies that with w=all and r=1 no read returns a value older than one
// acknowledged before it. A node that lost its disk is exempt until it has rejoined.
func (k *keyChecker) checkReadsAfterWrites() {
	for _, o := range k.past {
		if o.Kind != Get || !o.Answered() || k.c.DiskLost && slices.Contains(k.c.Victims, o.Node) {
			continue
		}
		var newest floor
		for _, w := range k.past {
			if w.Kind != Get && w.Outcome == Done && w.End < o.Start && w.Version.Compare(newest.version) > 0 {
				newest = floor{version: w.Version, why: w}
			}
		}
		k.checkRead(o, newest)
	}
}

// checkReplicas verifies that a node's own copy never gets older (I1). Victims are exempt, because
// they may forward reads while they catch up.
func (k *keyChecker) checkReplicas() {
	if k.setting.R != "?r=1" {
		return
	}
	ended := slices.SortedFunc(slices.Values(k.past), func(a, b Operation) int { return cmp.Compare(a.End, b.End) })
	for i, o := range ended {
		if o.Kind != Get || o.Outcome != Done || slices.Contains(k.c.Victims, o.Node) {
			continue
		}
		for _, later := range ended[i+1:] {
			isLaterRead := later.Kind == Get && later.Outcome == Done && later.Node == o.Node && later.Start > o.End
			if isLaterRead && later.Version.Compare(o.Version) < 0 {
				k.report(NonMonotonicRead, "%v: the node returned an older value than before: %v", later, o)
			}
		}
	}
}

// finalRead returns a read of the final state that follows all other operations.
func (k *keyChecker) finalRead() Operation {
	last, there := k.c.Final[k.key]
	read := Operation{
		Client: -1, Node: -1, Kind: Get, Key: k.key, Setting: k.setting.Letter, Value: last.Value,
		Outcome: Absent, Start: math.MaxInt64, End: math.MaxInt64,
	}
	if there {
		read.Outcome = Done
		read.Version = last.Version
	}
	return read
}

// checkFinal verifies that the final state reflects all acknowledged writes (I3, I5, I9).
func (k *keyChecker) checkFinal() {
	if k.c.Final == nil || k.c.DiskLost && !k.setting.durable {
		return
	}
	if k.setting.Redis || k.setting.Mixed { // there are no versions to compare
		order := OrderOf(append(slices.Clone(k.past), k.finalRead()), k.setting.Letter, exampleLimit)
		k.wrong = append(k.wrong, order.Violations()...)
		return
	}
	var newest Operation // the newest write that was acknowledged, or read at quorum
	for _, o := range k.past {
		seen := o.Kind != Get || k.setting.Quorate
		if seen && o.Outcome == Done && o.Version.Compare(newest.Version) > 0 {
			newest = o
		}
	}
	last, there := k.c.Final[k.key]
	isWritten := slices.ContainsFunc(k.past, func(o Operation) bool {
		return o.Kind == Put && o.mayHaveWritten() && o.Value == last.Value
	})
	switch {
	case there && last.Version.Compare(newest.Version) < 0:
		anomaly := LostWrite
		if newest.Kind == Remove {
			anomaly = RevivedKey
		}
		k.report(anomaly, "%s: the final value is %d at %v, which is older than %v",
			k.key, last.Value, last.Version, newest)
	case there && !isWritten:
		k.report(PhantomValue, "%s: the final value is %d at %v, which no client wrote or whose write was rejected",
			k.key, last.Value, last.Version)
	case !there && newest.Value != 0 && !k.mayBeDeleted(newest.Version, time.Duration(1<<62)):
		k.report(LostWrite, "%s: the key is finally absent, after %v", k.key, newest)
	}
}
