// Package crashes keeps track of a node's recent crashes and recovered panics. Package verdict and the alert
// rules decide how many of them are a problem.
//
// A process cannot report its own crash, so it keeps a state file in the data directory while it runs, and
// removes it in a graceful shutdown. The next process counts a crash if it finds the file, which also has the
// times of the earlier crashes.
//
// # Invariants
//
//   - A crash or a panic counts for [Window], whatever the wall clock does while the process runs.
//   - A graceful shutdown clears the history.
//   - An unreadable or unwritable file never stops a node.
//
// # Limits
//
// A crash counts from the next start. A power cut is one crash. A process that crashes while it loads its data
// is not counted, but the other members report that it is down.
package crashes
