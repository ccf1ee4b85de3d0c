package errkind

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/text"
	"github.com/protocol7/snakes/node/verdict"
	"github.com/protocol7/snakes/replication"
)

// failingDisks returns the disks that prevented a write from reaching its quorum.
func failingDisks(e *replication.QuorumError) (d verdict.Disks) {
	if e.Written == "" {
		return d // it was a read, which works on a full disk
	}
	causes := slices.Clone(e.Causes)
	slices.SortFunc(causes, func(a, b replication.Cause) int { return cmp.Compare(a.Name, b.Name) })
	for _, cause := range causes {
		d.Add(cause.Name, string(replication.DiskOf(cause.Err)))
	}
	return d
}

// isFull reports whether the write might have succeeded with more free space on some disk. The
// result does not depend on which node coordinated the write.
func isFull(e *replication.QuorumError) bool { return len(failingDisks(e).Full) > 0 }

// isReadOnly reports whether a write failed because this node's own disk has failed. A QuorumError
// does not wrap the errors of other nodes.
func isReadOnly(e *replication.QuorumError) bool {
	return e.Written != "" && errors.Is(e, replication.ErrReadOnly)
}

// failsOnlyHere reports whether a write failed because of this node's disk, and can be expected to
// succeed through another member.
func failsOnlyHere(e *replication.QuorumError) bool {
	return isReadOnly(e) && e.Alive-failingDisks(e).Count() >= e.Need
}

// LacksOnlySpace reports whether full disks are the only reason why a write failed with err. A
// delete at the same consistency level can then succeed.
func LacksOnlySpace(err error) bool {
	e, ok := errors.AsType[*replication.QuorumError](err)
	if !ok {
		return false
	}
	d := failingDisks(e)
	return len(d.Full) > 0 && e.Alive-len(d.Failed)-len(d.Hanging) >= e.Need
}

// describeWritableMembers reports how many members can store the write and which disks cannot.
func describeWritableMembers(e *replication.QuorumError, d verdict.Disks) string {
	return fmt.Sprintf("%d can store it: %s", max(0, e.Alive-d.Count()), d.What())
}

// describeDisks returns the message for a write that failed because of disks. It does not depend on
// which node coordinated the write.
func describeDisks(e *replication.QuorumError, d verdict.Disks, namesLevel bool) string {
	members := text.Count(e.Known, "member", "members")
	text := fmt.Sprintf("This request needs %d of %s, and %s.%s %s",
		e.Need, members, describeWritableMembers(e, d), describeWriteOutcome(e.Written), d.Do())
	if level := passingLevel(e); namesLevel && level != "" {
		text += fmt.Sprintf(" Until then, the other members accept the write with ?w=%s.", level)
	}
	return text
}

// describeQuorum returns the message for a request that did not reach its quorum. If namesLevel is
// set, it suggests a consistency level with which the request would succeed.
func describeQuorum(e *replication.QuorumError, namesLevel bool) string {
	if d := failingDisks(e); d.Count() > 0 {
		return describeDisks(e, d, namesLevel)
	}
	if e.Conditional && e.Acks >= e.Need && e.Written == replication.WrittenUnknown {
		return "The outcome of this write is unknown, " +
			"because another client may have changed the key concurrently through another node. " +
			"Read the key before you retry."
	}
	if errors.Is(e.Err, replication.ErrDeadline) && e.Written == replication.WrittenNo {
		return "The write timed out before it could be applied, because its key is busy or this node was paused " +
			"or is overloaded. Nothing was written. Retry the write."
	}
	if errors.Is(e.Err, replication.ErrClusterTimeUnknown) {
		return "This node cannot determine whether the value has expired, " +
			"because it has compared its clock with too few members." + describeWriteOutcome(e.Written) +
			" Retry, or use another node. If the error persists, synchronize the clocks."
	}
	var b strings.Builder
	if e.JustExpired {
		b.WriteString("This value has expired, and only a majority can determine whether it was deleted or renewed. ")
	}
	able := text.Count(e.Alive, "is alive", "are alive")
	if e.Written == "" && e.Alive < e.Need {
		able = fmt.Sprintf("%d can respond", e.Alive) // a live member that is catching up cannot
	}
	fmt.Fprintf(&b, "This request needs %d of %s; %s", e.Need, text.Count(e.Known, "member", "members"), able)
	// The number of responses means nothing if the request was never sent to the members.
	wasSent := e.Alive >= e.Need && e.Written != replication.WrittenNo
	if wasSent || e.Acks > 0 {
		fmt.Fprintf(&b, " and %d responded in time", e.Acks)
	}
	b.WriteString("." + describeWriteOutcome(e.Written))
	slow, missing := describeRunningMembers(e)
	b.WriteString(slow)
	if len(missing) > 0 {
		fmt.Fprintf(&b, " Missing: %s", strings.Join(missing, ", "))
		if damaged := causedBy(e, replication.ErrDamaged); len(damaged) > 0 {
			fmt.Fprintf(&b, "; the record cannot be read on the disk of %s", strings.Join(damaged, ", "))
		}
		b.WriteString(". Start them if they have stopped, or retry")
	} else {
		b.WriteString(" Retry")
	}
	if level := passingLevel(e); namesLevel && level != "" {
		parameter := "w"
		if e.Written == "" {
			parameter = "r"
		}
		fmt.Fprintf(&b, ", or lower the consistency level with ?%s=%s", parameter, level)
	}
	return b.String() + "."
}

// describeRunningMembers returns sentences about the members that have timed out, have a full queue or lack space for
// a read repair, and the missing members that may have stopped. This node is running, so it can only have waited for
// its disk.
func describeRunningMembers(e *replication.QuorumError) (text string, missing []string) {
	missing = slices.Clone(e.Receipt.Missing)
	for _, cause := range e.Causes {
		switch {
		case errors.Is(cause.Err, replication.ErrDiskFull):
			text += fmt.Sprintf(" Free disk space on %s, which must store a record for this read.", cause.Name)
			missing = slices.DeleteFunc(missing, func(name string) bool { return name == cause.Name })
		case errors.Is(cause.Err, replication.ErrQueueFull) && e.Alive >= e.Need:
			text += fmt.Sprintf(" This node is overloaded: its queue for %s is full. Reduce the load.", cause.Name)
			missing = slices.DeleteFunc(missing, func(name string) bool { return name == cause.Name })
		case !errors.Is(cause.Err, replication.ErrResponseTimeout):
		case cause.Self:
			text += fmt.Sprintf(" The disk of %s is saturated or stalled. Reduce the load, or add IOPS.", cause.Name)
			missing = slices.DeleteFunc(missing, func(name string) bool { return name == cause.Name })
		case e.Written != "":
			text += fmt.Sprintf(" If %s is running, its disk may be saturated.", cause.Name)
		}
	}
	return text, missing
}

// causedBy returns the names of the members that failed with err.
func causedBy(e *replication.QuorumError, err error) (names []string) {
	for _, cause := range e.Causes {
		if errors.Is(cause.Err, err) {
			names = append(names, cause.Name)
		}
	}
	return names
}

// describeWriteOutcome returns a sentence about whether members may have stored a failed write.
func describeWriteOutcome(written replication.Written) string {
	switch written {
	case replication.WrittenNo:
		return " Nothing was written."
	case replication.WrittenUnknown:
		return " Some members may have stored the write, so it may become visible later."
	}
	return ""
}

// passingLevel returns the highest consistency level below the failed one that can be expected to
// succeed now, as the value of a query parameter. It returns "" if there is none.
func passingLevel(e *replication.QuorumError) string {
	reach := e.Alive - failingDisks(e).Count()
	if reach >= e.Need {
		reach = e.Acks // some members appear to be alive but do not respond
	}
	switch {
	case (e.Conditional || e.JustExpired) && reach < replication.Majority(e.Known):
		return ""
	case reach < 1, e.Op == "backup", e.Op == "restore": // backups have no level
		return ""
	case reach > 1 && reach == replication.Majority(e.Known):
		return "quorum"
	}
	return strconv.Itoa(reach)
}
