// Package backupcmd implements 'snakes backup', 'snakes backups', 'snakes verify' and 'snakes restore', each as a
// method of [Runner]. Package main parses the flags and connects to the cluster. Package backup has the format, and
// package backupstore has the directories, S3 and encryption.
//
// # Invariants
//
//   - A backup is verified as it arrives. It is written to a temporary file next to its target, which is renamed
//     once it is complete and synced.
//   - A backup that can be read twice is verified completely before a restore sends any of it.
//   - A transfer that stalls fails after Runner.IdleTimeout. Waiting for local input does not count.
//   - The user confirms before a file is replaced, and before a restore overwrites keys or adds tokens.
//   - In a directory, the newest intact backup is chosen. Backups of several clusters are an error, unless a restore
//     finds that only one of them has keys.
package backupcmd
