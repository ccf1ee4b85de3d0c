package lifecycle

import (
	"errors"
	"fmt"

	"github.com/protocol7/snakes/disk"
	"github.com/protocol7/snakes/membership"
	"github.com/protocol7/snakes/replication"
)

// These are the reasons for archiving data. They are stored on disk; see disk.ArchiveOptions.
const (
	ReasonRolledBack = "gone-back" // the data is an old copy, such as a restored snapshot
	ReasonJoined     = "joined"    // the data is from before the node joined its cluster
	ReasonRemoved    = "removed"   // the node was removed from the cluster
	// ReasonDiscarded marks the data of a removed replica, which is deleted instead of merged.
	ReasonDiscarded = "discarded"
)

// ErrAnonymousWrites stops a node that has accepted writes without a token, and is about to join a
// cluster that requires one.
var ErrAnonymousWrites = fmt.Errorf("%w, which requires tokens", membership.ErrOtherHistory)

// PlanArchive returns how a node that has stopped with the error cause archives its data before it
// restarts, and the message to log. The options are nil if the data is still valid. isMerged reports
// whether all earlier archives have been merged.
func PlanArchive(cause error, isMerged bool) (_ *disk.ArchiveOptions, message string) {
	conflicts := replication.LegacyConflictStates()
	switch {
	case errors.Is(cause, replication.ErrRolledBack):
		keep := append(conflicts, "roster", "members", "cluster", replication.NextGenerationState, disk.LossState)
		return &disk.ArchiveOptions{Reason: ReasonRolledBack, Keep: keep},
			"this node's data is an old copy; archiving it and fetching all data from the other members"
	case errors.Is(cause, ErrAnonymousWrites):
		// Every release keeps the values of an archive with this reason only as conflicts.
		return &disk.ArchiveOptions{Reason: ReasonRemoved, NewID: true, OmitTombstones: true},
			"joining a cluster that requires tokens; " +
				"archiving the values that clients wrote without one, which become conflicts"
	case errors.Is(cause, membership.ErrOtherHistory):
		return &disk.ArchiveOptions{Reason: ReasonJoined, Keep: conflicts, NewID: true},
			"joining another cluster; " +
				"archiving this node's data and writing the records that the cluster has never had"
	case errors.Is(cause, membership.ErrCopy):
		return &disk.ArchiveOptions{Reason: ReasonJoined, Keep: append(conflicts, "members", "cluster"), NewID: true},
			"another machine runs on a copy of this node's data, probably from the same image, " +
				"and keeps the node id; archiving the local data, " +
				"joining as a new node and writing the records that the cluster has never had"
	case errors.Is(cause, membership.ErrReplicaRemoved) && isMerged:
		// With an unmerged archive, a replica keeps its data, because the merge must know of the removal.
		keep := []string{"members", "cluster"}
		return &disk.ArchiveOptions{Reason: ReasonDiscarded, Keep: keep, NewID: true, OmitTombstones: true},
			"this replica was removed from its cluster (it left, was forgotten " +
				"or was away for too long); deleting its data and joining as a new replica"
	case errors.Is(cause, membership.ErrRemoved):
		// Only the values of a removed node are merged, so its tombstones are omitted.
		keep := append(conflicts, "members", "cluster")
		return &disk.ArchiveOptions{Reason: ReasonRemoved, Keep: keep, NewID: true, OmitTombstones: true},
			"this node was removed from its cluster (it left, was forgotten, " +
				"was replaced or was away for too long); archiving its data and joining as a new node"
	}
	return nil, ""
}
