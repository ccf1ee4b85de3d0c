// Package backups takes a cluster's scheduled backups, and tracks the results of all backups.
//
// [Source] produces the content of all backups.
// Package backupstore publishes the files and applies retention. The [Tracker] records manual
// backups too, and exists on every node. The [Scheduler] runs only on nodes with a destination.
//
// # Protocol
//
// Nodes coordinate through the backup status in their views of the cluster (GET /-/members). They
// write no keys, so backups do not change the data and continue while disks are full. When the last
// scheduled backup that a node knows of is an interval old, the node does the following:
//
//  1. It surveys the live members and adopts their last backup if that is newer. It stops if no
//     backup is due after all, or if a member is taking one.
//  2. It marks itself as running, and repeats step 1. Of two nodes that get this far concurrently, at
//     least one sees the mark of the other. A node that stops here clears its mark.
//  3. It takes the backup, publishes it and applies retention.
//
// A node that has stopped starts again after a random delay, so all nodes learn the result, and one
// takes over if the running node dies. After a failure, a node pauses, which lets other nodes try.
//
// A restore, large growth and a change of the node's settings make an extra backup due, by the same
// protocol. Extra backups neither move the schedule nor count toward retention, so a series of
// restores cannot displace the backups that are being restored. An extra backup is also due once the
// node that has stored the last one in a directory is no longer a member.
//
// # Invariants
//
//   - Nodes that can reach each other take one regular backup per interval. A node that is paused or
//     unreachable counts as absent, and may complete an extra backup. That is harmless.
//   - Retention runs only after a backup has been published, with the highest limit of all members.
//   - A node without a recipient takes no backup while it knows of a member with one. After an
//     encrypted backup, it takes none until all members have reported that they have no recipient.
//   - Nodes exchange ages, not timestamps, so their clocks do not have to agree. A saved backup from
//     the future is ignored, so a wrong clock delays a backup by at most one interval.
//   - A backup that makes no progress for ten minutes fails, even if it is blocked in a system call.
//   - The status applies to one cluster id, and is dropped if the node joins another cluster.
package backups
