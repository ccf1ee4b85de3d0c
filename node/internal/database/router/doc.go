// Package router assembles the layers of the databases, and offers the coordinator's interface for all keys.
//
// [Databases] combines the layers. Each depends only on those above it in this list:
//
//   - Package head is the format of a database's head.
//   - Package store reads heads and records outside of transactions.
//   - Package engine runs transactions, and is the only one that knows lanes and rounds.
//   - Package admin has the catalogue and recovery.
//
// [Router] asks the catalogue whether a key belongs to a database. If so, it runs the operation in the engine.
// Otherwise the key is a plain key, and the operation goes to the coordinator.
//
// # Invariants
//
//   - The catalogue counts each plain write under a number while it is in flight, so that a creation can wait for it
//     (A7).
//   - A listing omits the records that a database hides, such as those of flushed keys.
//   - No client writes the root record of a paged collection.
package router
