// Package deduplog keeps the log of a node short and free of keys, which are user data.
//
// All of a node's loggers derive from the one that [New] returns. It logs a repeated failure once and then
// summarizes the repetitions with a count, and it logs keys only at debug level.
package deduplog
