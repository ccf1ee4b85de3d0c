// Package backupstore keeps backups in a directory or in S3-compatible storage, and encrypts them
// with age. Nodes use it for scheduled backups, and the CLI for backup, verify and restore.
//
// Package backup defines the content of a backup. It and the Go client must not import this package,
// so that their users do not depend on the S3 client.
//
// # Publication
//
// An [Upload] writes to a name that ends in ".partial". [Upload.Publish] reads the stored bytes back,
// compares them with the bytes written, and then renames them. In S3, renaming is a server-side copy
// followed by a delete. Memory use does not depend on the size of the backup.
//
// # Names
//
// A [Name] holds everything that retention needs, so retention only has to list the destination, and
// works without the private key of encrypted backups.
//
// # Invariants
//
//   - A final name never refers to an incomplete backup, wherever the writer is killed.
//   - [Prune] removes only the scheduled backups and partial uploads of one cluster.
//   - Retention orders backups by sequence number, and uses no clock.
//   - For every backup that was ever published, the store has that backup or a later one with more
//     than half as many keys, however gradually keys are lost. Later publications cannot make a
//     removal violate that, so it is safe to act on an old listing, for example after a pause.
//
// # Credentials
//
// S3 credentials come from the AWS environment variables, or else from the AWS credential files.
// The instance metadata service is never contacted.
package backupstore
