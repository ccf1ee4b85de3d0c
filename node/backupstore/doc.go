// Package backupstore keeps backups in a directory or in S3-compatible storage, and encrypts them
// with age. Nodes use it for scheduled backups, and the CLI for backup, verify and restore.
//
// This package is not a public API and may change in any release.
//
// Package backup defines the content of a backup. It and the Go client must not import this package,
// so that their users do not depend on the S3 client.
//
// # Publication
//
// [Save] writes a file that is invisible until it is complete: an S3 upload, or a local file whose
// name ends in ".partial". It then stores the manifest, commits the file, reads it back, and removes
// it if it differs. If the reply to the commit is lost, the read decides the outcome.
// Memory use does not depend on the size of the backup.
//
// # Names and manifests
//
// The [Name] and the [Manifest] hold everything that retention needs, so it works without the private
// key of encrypted backups. The manifest of NAME is the file .NAME.json. A restore does not need it.
//
// # Invariants
//
//   - A manifest is stored before its backup and removed after it, so a file that the storage has
//     truncated is recognized wherever the writer is killed.
//   - Only a backup that has the size in its manifest displaces older backups.
//   - [Prune] removes only the scheduled backups and partial uploads of one cluster.
//   - Retention orders backups by sequence number, and uses no clock.
//   - For every backup that was ever published, the store has that backup or a later one with more
//     than half as many keys, however gradually keys are lost. The same holds for each database,
//     and for the plain keys together.
//     Later publications cannot make a removal violate that, so it is safe to act on an old listing,
//     for example after a pause.
//
// # Credentials
//
// S3 credentials come from the AWS environment variables, or else from the AWS credential files.
// The instance metadata service is contacted only if the URL has credentials=role.
package backupstore
