// Package tokenstore keeps application tokens in the cluster, and decides whether a node accepts a token now.
//
// The tokens are hashes in one internal record, whose key contains the ID of the cluster. A [Store] merges the newest
// record that its node knows with the node's token file, and publishes the result as one token.Set. The guards of the
// two protocols check roles and state the [Need] of each request.
//
// # Confirmations
//
// A node may have missed a change, so it confirms the record by reading it from a majority. A confirmation is a read
// lease that lasts for [Period] from the start of that read. [Store.Run] renews it while stored tokens are in use.
//
// A change is a conditional write. Its coordinator then sends the record to every enrolled node. If one of them does
// not acknowledge it, the coordinator waits until every confirmation from before the commit has expired:
//
//	other node    read ├───────── Period ─────────┤ must read again, and sees the change
//	coordinator           commit ├───────── Period ─────────┤ returns
//
// The coordinator knows every node that can have such a confirmation. A member enrolls a node before it serves its
// read, and one of those members has since responded to the commit, with its roster.
//
// # Invariants
//
//   - After Revoke has returned, no new request that needs a majority is accepted with that token.
//   - After Create has returned, no node reports that token as invalid.
//   - A file token never waits, and neither does a local read with a known token.
//   - No stored token has the admin role, even if the record says so.
//   - Only Run reads the record, so the number of reads does not depend on the number of requests.
//   - Full disks accept the record, because a read may have to repair it there. The record is never deleted.
//
// # Hazards
//
//   - Confirmations expire by the uptime clock. A virtual machine whose clocks all stand still while it is paused
//     keeps the rest of its confirmation.
//   - A forced recovery can return to an older record, as for any key.
package tokenstore
