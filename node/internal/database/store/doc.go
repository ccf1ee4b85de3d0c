// Package store reads the heads and records of databases outside of transactions. It writes nothing, and leaves
// transactions to package engine. It also has what the layers above it share: the [Config] with a node's access to
// its cluster, and the classification of errors (errors.go).
//
// There are three ways to get a head:
//
//   - [Store.ReadHead] asks a majority, and returns a committed head.
//   - [Store.LocalHead] decodes this node's copy, which may be stale or may never be committed.
//   - [Store.SharedHead] does the same for frequent readers, which share the decoded form of each version.
//
// A [Status] has what the engine has last seen of a head, so that most requests need none of these. A client that
// accepts stale values makes a local read, which needs neither a transaction nor a majority (local.go).
//
// A local record counts as unreadable if it is corrupt or the disk does not respond in time. Callers then use a
// majority, or report the database as unreadable.
//
// # Invariants
//
//   - A16: a local read returns a record, or an entry of a head that is known to be committed. It returns no value that
//     has expired, or that is at or below the floor of the local head.
//
// The model in package engine checks it under faults.
package store
