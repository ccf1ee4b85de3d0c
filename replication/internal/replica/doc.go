// Package replica is the storage side of a node. It serves both the local coordinator and other
// nodes.
//
// A [Replica] applies records to the store, makes promises as a Paxos acceptor, serves lookups and
// pulls, and delivers changes to each [Watch]. Its [SyncHistory] holds the seen sets that other nodes
// have reported. A Replica sends no requests and does not decide whether enough replicas have a
// record.
//
// The node's [Phase] determines how far other nodes may rely on it; syncstate.go has the state
// diagram. Package repair drives the transitions, and the Replica acts on the current phase.
//
// Invariants:
//
//   - A replica creates no versions, except for the tombstones of expired values and for the
//     conflicting values that it keeps.
//   - Everything that a replica reports to other nodes is durable.
//   - A node that is not synced serves neither lookups nor pulls.
//
// A [StrayGuard] can make a replica reject the plain records of keys that only write-backs may change.
package replica
