// Package repair keeps this node's data consistent with its peers in the background (anti-entropy).
// It serves no client requests. replication/CATCHUP.md explains the protocol with examples, and
// package replication defines the terms that are not listed here.
//
// # Terms
//
//   - Config, Members, View: the node's [replica.Config], its interface to package membership, and
//     the snapshot of the cluster that this interface returns.
//   - missed write: a write whose dot this node has not seen.
//   - lost record: a record whose dot this node has seen, but that is corrupt or missing.
//   - fenced record: a record that the local replica rejects because it has promised a higher
//     version to a conditional write. Such a record is committed through consensus instead.
//
// # Tasks
//
// [Repairs.Run] runs six goroutines, two of them for the expirer:
//
//   - The [Monitor] exchanges status with a few peers per second. A status contains the seen set, a
//     digest of the data and a clock reading. The exchanges detect failed peers, correct the
//     cluster time (skew.go), and reveal whether this node's data is an old copy.
//   - The [Syncer] pulls the writes that a peer has seen and this node has not (pull.go). It also
//     pulls records that are corrupt (lost.go) or that make the digests differ (digests.go), and
//     advances the node's [replica.Phase] as it catches up.
//   - The [Collector] drops tombstones that no node needs any more (stability.go), and limits how
//     many are kept for a node that is absent or cannot store them (absent.go).
//   - The relay obtains the seen sets of unreachable nodes through a member (relay.go).
//   - The expirer writes tombstones for expired values that no client reads (expirer.go).
//   - The expirer also deletes conflicting values that exceed their limits (conflicts.go).
//
// The Monitor and the Syncer share one table of per-peer state; see peers.go. The Monitor also
// determines whether enough members have this node's writes (copies.go), and when a dead member can
// be removed safely (removal.go).
//
// # How a missed write is repaired
//
//  1. An exchange shows that a peer has seen a dot that this node lacks. The Syncer records the
//     peer's seen set as pending, and waits half a second in case the write is still in flight.
//     It does not wait if either node has just started or returned. It waits longer while a large
//     message is arriving.
//  2. The Syncer opens a pull by sending its own seen set. The peer lists the keys whose current
//     records are not in that set.
//  3. The Syncer fetches those records page by page and applies them, pausing between pages while
//     clients are active, unless tombstones fill the memory.
//  4. Once all pages are durable, it merges the peer's seen set into its own, which also covers
//     the writes that were overwritten in the meantime. It records that it has pulled this set from
//     that peer.
//
// If all writes of the pending set arrive in time, as they normally do, no request is sent, and the
// set counts as pulled from that peer.
//
// A tombstone becomes stable in either way, or through the relay. "Collecting tombstones" in
// replication/DESIGN.md explains when the Collector drops it.
//
// # Invariants
//
//   - A peer's seen set is merged only after all records offered with it are durable on this node.
//   - A tombstone is dropped only when no older write of its key is stored or in flight anywhere.
//   - A node becomes synced only once it has every write that any majority had.
//   - A process pulls from a peer only after it has checked that it still has every write that it
//     ever reported to that peer. Otherwise a pull could hide that its data is an old copy.
//
// # Failure handling
//
//   - A failed or interrupted pull keeps the records that it has applied, but does not merge the
//     seen set. It is retried with exponential backoff. The same applies if the source could not
//     read a record, or if the local disk is full.
//   - A peer that fails an exchange is reported to Members, unless the cause is a disk error or
//     overload. The Monitor keeps contacting it, and so notices when it returns.
//   - A node that is absent or cannot write blocks the collection of all tombstones that were not pulled
//     from it, until it recovers, is removed, or is replaced in the roster by a vacancy; see Config.Vacate.
//   - If this node's data is an old copy, Config.OnRollback is called, and the node must discard the
//     data.
package repair
