// Package plan makes keys equal to a wanted state, with as few writes as possible. The wanted state
// comes from a file for 'snakes import', and from the history for 'snakes rollback'.
//
// A caller takes three steps:
//
//  1. [Cluster.Read] returns the current state of the keys.
//  2. [Decide] compares each state with the wanted value, and returns a [Step].
//  3. A [Writer] sends the operations of the steps in batches.
//
// A [Rollback] leaves the first two steps to the nodes.
//
// # Invariants
//
//   - A state comes from a linearizable read, never from a listing. A listing can show a failed write
//     that only one node has, whereas a read either completes that write or does not return it.
//   - No step deletes a lock, a collection or a value with a TTL.
//   - The operation of a step has no effect if the key has changed since the read.
//
// A plan is not atomic. After an interruption, a new plan has the remaining steps.
package plan
