// Package reloader implements 'snakes watch --all', which runs a command with all keys of a prefix after
// each burst of changes.
//
// The events of a watch only trigger reads, because a watch shows the local state of one node, which may be
// isolated. A [Mirror] lists the prefix on a majority, and reads the values whose versions have changed.
// A [Loop] decides when to read, and runs the command if the result differs from its last input.
//
// # Invariants
//
//   - The command runs only with the result of a complete read, and never between a reset of the watch
//     and the end of the state that follows.
//   - It never runs twice at a time.
//   - Once changes and failures stop, its last run has succeeded with the current keys and values.
//   - A lock, a new expiry time and a new version of the same value cause no run.
package reloader
