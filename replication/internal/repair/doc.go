// Package repair keeps this node's data consistent with its peers in the background. It serves no
// client requests.
//
// The [Monitor] exchanges status with peers. The [Syncer] pulls records that this node missed or
// cannot read (anti-entropy). The [Collector] drops tombstones that no node needs any more. The
// package also writes tombstones for expired values, and deletes conflicting values when they use
// too much space. All per-peer state is kept in one table; see peers.go.
//
// Invariants:
//
//   - A peer's seen set is merged only after all records offered with it are durable on this node.
//   - A tombstone is dropped only when no older write of its key is stored or in flight anywhere.
//   - A node becomes synced only once it has every write that any majority had.
package repair
