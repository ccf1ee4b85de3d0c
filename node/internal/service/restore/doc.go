// Package restore writes a backup into a running cluster: its ordinary keys, its databases and its stored tokens.
//
// Package backup defines the format, package backups produces the files, and package api parses the request.
//
//	r, err := restore.Begin(ctx, target, options)
//	err = r.Run(ctx, body, extendDeadline)
//	restored, err := r.Finish(ctx)
//
// # Invariants
//
//   - Each frame is verified before it is written, so a backup that is corrupt near its end is restored in part.
//   - The next batch is read only after the previous one is written, so a restore holds few records in memory.
//   - Ordinary keys are merged, whereas a database is replaced as a whole. It is closed to clients until the whole
//     backup has been verified and written. After a failure it stays closed until it is restored again or dropped.
//   - Outside databases, a restore as new writes neither writes a lock nor overwrites one.
//   - Only the restore of all keys of a complete backup merges the backup's seen set.
//   - Revisions are merged like ordinary keys. A backup of another cluster also turns history on for their prefixes.
//   - The record of this cluster's tokens is restored only if the current one is corrupt, so a revoked token returns
//     only on request.
package restore
