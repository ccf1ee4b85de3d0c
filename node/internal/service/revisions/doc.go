// Package revisions keeps the history of the plain keys under chosen prefixes, and reconstructs their past states.
//
// A [Recorder] sits between the router and the coordinator. Revisions and the setting are ordinary internal records,
// so replication repairs them and backups contain them. Callers check roles and scopes.
//
// # Terms
//
//   - rule: a prefix with history, and its limits. Rules do not overlap. They are stored in one record, the setting.
//   - revision: a value or a delete, with its time and author, and a link to the record that it replaced.
//   - found: a revision of a value that its writer did not record. It has no author and no link.
//   - covered: a time at which the links prove the state of a key.
//   - horizon: the time of a rule before which a key may have existed without leaving a record or a revision.
//
// # Invariants
//
//   - An acknowledged put or delete has a revision at the write's consistency level. The exceptions are updates,
//     locks, values with a TTL, and deletes for which there is no space.
//   - A write that replaces a value first records it, unless it has a revision.
//   - A state is reported only if it is covered. Function resolve alone decides that.
//   - Trimming deletes the oldest revisions of a key first. Unless the link of the next revision shows the gap, the
//     horizon moves before they are deleted.
//   - Revisions are deleted only according to a setting that was read from a majority after they were listed.
//   - A write of a key without history sends no message, except for one query per second while the node catches up.
//
// # Hazards
//
//   - An unrecorded value that is created and deleted again leaves no trace once its tombstone is purged.
//   - Updates that end at the value with which they started look like a new version of that value.
//   - A link comes from a read before the write, so it misses an unrecorded write between the two.
//
// # Goroutines
//
// [Recorder.Run] trims in the background, and starts no other goroutine.
package revisions
