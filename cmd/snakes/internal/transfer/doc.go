// Package transfer implements 'snakes import' and 'snakes export'. Package main parses the flags and
// connects to the cluster. Package keyfile has the text formats, and package redisimport moves keys
// over the Redis protocol.
//
// A [Job] imports a text file or a directory, imports the databases of a Redis server or an RDB file, or exports a
// database to a Redis server. Each of these takes the same steps:
//
//  1. Validate the source, if it is a file.
//  2. Check the target, and ask for confirmations.
//  3. Create the missing databases, if that was requested.
//  4. Copy the keys, delete the stale keys if that was requested, and report the [Result].
//
// With a prefix, the import of a text file or a directory first compares it with the cluster, using package plan,
// and skips the keys that have the right value.
//
// A dry run executes the same code up to the first change. Where the real run would receive the nodes'
// response to a change, the dry run consults a forecast (forecast.go).
//
// A [TextExport] writes keys to a stream. It has no target to check.
//
// # Invariants
//
//   - Nothing is changed before all target databases have passed the check.
//   - An import that would lose or change selected, unexpired data fails, unless [Options].SkipInvalid
//     is set. From a file, it then writes nothing.
//   - Stale keys are deleted only after all copies have finished without a failed key.
//   - A key that the source names is never stale, even if the import skips it.
//   - It is safe to repeat an interrupted job.
package transfer
