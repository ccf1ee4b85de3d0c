// Package kv defines the types that all layers of replication share: a key's [Record], the related
// errors, and the messages of exchanges and pulls. It declares the [Store] interface, which keeps
// records, and the [Peers] interface, which carries requests to other nodes. It implements neither.
//
// Except for [Transfers], its types are plain values. They start no goroutines. Request timeouts are
// also defined here, because all nodes of a cluster must agree on them.
//
// Invariants:
//
//   - A record that is passed to or from a [Store] or [Peers] is always whole, with its version.
//     They may omit the value of a renewal internally; see [Record.WithBase].
//   - An unreadable record is unknown, never absent: [ErrDamaged] is distinct from [ErrNotFound].
//   - An error that wraps [ErrNotSent] implies nothing about the health of the other node.
package kv
