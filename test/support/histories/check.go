package histories

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/protocol7/snakes/cmd/snakes/history"
	"github.com/protocol7/snakes/replication/version"
)

// finalLimit is how long the search for an order that includes the final state may take.
const finalLimit = 5 * time.Second

// Found is the value that a node stores for a key.
type Found struct {
	Version version.Version
	Value   uint64
}

// Circumstances are the facts that the checker needs besides the operations.
type Circumstances struct {
	// Victims are the nodes that the fault hit.
	Victims []int
	// Minority maps nodes to a period during which they could not reach a majority.
	Minority map[int]history.Period
	// DiskLost is true if a node lost its data. Writes that only that node acknowledged may be
	// gone.
	DiskLost bool
	// Alone is true if there is only one node, which never gives a write a second version.
	Alone bool
	// Final holds the values that all nodes store after the round. history.Absent keys are omitted. If
	// Final is nil, the final state is not checked.
	Final map[string]Found
}

// Check is history.Check for a test that knows the faults and the final state. It also covers the
// settings that read from a single node.
func Check(operations []history.Operation, c Circumstances) []history.Violation {
	var wrong []history.Violation
	byKey := map[string][]history.Operation{}
	for _, o := range operations {
		byKey[o.Key] = append(byKey[o.Key], o)
		// I7: a node without a majority must not complete a quorum operation.
		isolated, inMinority := c.Minority[o.Node]
		isDuring := isolated.From < o.Start && o.End < isolated.To
		if inMinority && history.Settings[o.Setting].Quorate && isDuring && o.Answered() {
			wrong = append(wrong, history.Violationf(ServedByMinority,
				"%v: served by a node that was partitioned from the majority", o))
		}
	}
	for key, last := range c.Final {
		if len(byKey[key]) == 0 {
			wrong = append(wrong, history.Violationf(history.PhantomValue,
				"%s: the final value is %d at %v, although no client wrote this key", key, last.Value, last.Version))
		}
	}
	all := slices.Clone(operations)
	for key, past := range byKey {
		slices.SortFunc(past, func(a, b history.Operation) int { return cmp.Compare(a.Start, b.Start) })
		k := &keyChecker{key: key, setting: history.Settings[past[0].Setting], past: past, c: c}
		switch {
		case k.setting.Counts:
			if c.Final != nil {
				all = append(all, k.finalRead())
			}
		case k.setting.Mixed:
			k.checkFinal()
		default:
			if c.Alone && !k.setting.Conditional {
				k.checkSingleVersions()
			}
			if k.setting.W == "?w=all" {
				k.checkReadsAfterWrites()
			}
			k.checkReplicas()
			k.checkFinal()
		}
		wrong = append(wrong, k.wrong...)
	}
	wrong = append(wrong, history.Check(all)...)
	history.Sort(wrong)
	return wrong
}

// keyChecker checks the operations of one key.
type keyChecker struct {
	key     string
	setting history.Setting
	past    []history.Operation // sorted by start time
	c       Circumstances
	wrong   []history.Violation
}

func (k *keyChecker) report(anomaly history.Anomaly, format string, args ...any) {
	k.wrong = append(k.wrong, history.Violationf(anomaly, format, args...))
}

// checkSingleVersions verifies that each value has one version, which includes the final state.
func (k *keyChecker) checkSingleVersions() {
	versions := map[uint64][]version.Version{}
	if last, there := k.c.Final[k.key]; there {
		versions[last.Value] = []version.Version{last.Version}
	}
	for _, o := range k.past {
		hasValue := o.Outcome == history.Done && !o.Version.IsZero() && o.Value != 0
		if hasValue && !slices.Contains(versions[o.Value], o.Version) {
			versions[o.Value] = append(versions[o.Value], o.Version)
		}
	}
	for value, all := range versions {
		if len(all) > 1 {
			k.report(history.AmbiguousVersion, "%s: value %d was seen at %d versions: %v", k.key, value, len(all), all)
		}
	}
}

// checkReadsAfterWrites verifies that with w=all and r=1 no read returns a value older than one
// acknowledged before it. A node that lost its disk is exempt until it has rejoined.
func (k *keyChecker) checkReadsAfterWrites() {
	for _, o := range k.past {
		if o.Kind != history.Get || !o.Answered() || k.c.DiskLost && slices.Contains(k.c.Victims, o.Node) {
			continue
		}
		var newest history.Operation
		for _, w := range k.past {
			isAcknowledged := w.Kind != history.Get && w.Outcome == history.Done && w.End < o.Start
			if isAcknowledged && w.Version.Compare(newest.Version) > 0 {
				newest = w
			}
		}
		anomaly := history.StaleRead
		if newest.Kind == history.Remove {
			anomaly = history.RevivedKey
		}
		switch {
		case o.Outcome == history.Absent:
			exists := newest.Kind != history.Remove && !newest.Version.IsZero()
			if exists && !history.MayBeDeleted(k.past, newest.Version, o.End) {
				k.report(anomaly, "%v: found no value after %v", o, newest)
			}
		case o.Version.Compare(newest.Version) < 0:
			k.report(anomaly, "%v: returned a value older than %v", o, newest)
		}
	}
}

// checkReplicas verifies that a node's own copy never gets older (I1). Victims are exempt, because
// they may forward reads while they catch up.
func (k *keyChecker) checkReplicas() {
	if k.setting.R != "?r=1" {
		return
	}
	byEnd := func(a, b history.Operation) int { return cmp.Compare(a.End, b.End) }
	ended := slices.SortedFunc(slices.Values(k.past), byEnd)
	for i, o := range ended {
		if o.Kind != history.Get || o.Outcome != history.Done || slices.Contains(k.c.Victims, o.Node) {
			continue
		}
		for _, later := range ended[i+1:] {
			isRead := later.Kind == history.Get && later.Outcome == history.Done && later.Node == o.Node
			if isRead && later.Start > o.End && later.Version.Compare(o.Version) < 0 {
				k.report(history.NonMonotonicRead, "%v: the node returned an older value than before: %v", later, o)
			}
		}
	}
}

// finalRead returns a read of the final state that follows all other operations.
func (k *keyChecker) finalRead() history.Operation {
	last, there := k.c.Final[k.key]
	read := history.Operation{
		Client: -1, Node: -1, Kind: history.Get, Key: k.key, Setting: k.setting.Letter, Value: last.Value,
		Outcome: history.Absent, Start: math.MaxInt64, End: math.MaxInt64,
	}
	if there {
		read.Outcome = history.Done
		read.Version = last.Version
	}
	return read
}

// checkFinal verifies that the final state reflects all acknowledged writes (I3, I5, I9).
func (k *keyChecker) checkFinal() {
	if k.c.Final == nil || k.c.DiskLost && k.setting.W == "?w=1" { // such a write may be on a single disk
		return
	}
	if k.setting.Redis || k.setting.Mixed { // there are no versions to compare
		order := history.OrderOf(append(slices.Clone(k.past), k.finalRead()), k.setting.Letter, finalLimit)
		k.wrong = append(k.wrong, order.Violations()...)
		return
	}
	var newest history.Operation // the newest write that was acknowledged, or read at quorum
	for _, o := range k.past {
		seen := o.Kind != history.Get || k.setting.Quorate
		if seen && o.Outcome == history.Done && o.Version.Compare(newest.Version) > 0 {
			newest = o
		}
	}
	last, there := k.c.Final[k.key]
	isWritten := slices.ContainsFunc(k.past, func(o history.Operation) bool {
		return o.Kind == history.Put && o.Outcome != history.Refused && o.Value == last.Value
	})
	switch {
	case there && last.Version.Compare(newest.Version) < 0:
		anomaly := history.LostWrite
		if newest.Kind == history.Remove {
			anomaly = history.RevivedKey
		}
		k.report(anomaly, "%s: the final value is %d at %v, which is older than %v",
			k.key, last.Value, last.Version, newest)
	case there && !isWritten:
		k.report(history.PhantomValue,
			"%s: the final value is %d at %v, which no client wrote or whose write was rejected",
			k.key, last.Value, last.Version)
	case !there && newest.Value != 0 && !history.MayBeDeleted(k.past, newest.Version, time.Duration(1<<62)):
		k.report(history.LostWrite, "%s: the key is finally absent, after %v", k.key, newest)
	}
}
