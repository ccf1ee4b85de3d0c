// Package headroom decides what a store may write with the disk space that is left.
//
// [Decide] is a pure function. Package disk collects its input and acts on the result.
//
//	if d := headroom.Decide(state); d.IsShort() {
//		// flush, and reject values if that does not help
//	}
//
// Values must leave headroom for the next checkpoint and for the journal entries of deletes, which
// free more space than they take. A disk that only one store uses therefore never fills completely,
// and every acknowledged record has space for its file. This also holds on copy-on-write file
// systems, where preallocation has no effect.
//
// # Invariants
//
//   - A pending removal is neither demand nor free space. Its tombstone counts, because each
//     checkpoint appends it to the journal again.
//   - An overwrite needs bytes, because the file system may copy on write, but no inode.
//   - A batch counts before it is accepted.
//   - Unsynced journal writes count against new values, but not against renewals.
//   - Writes that may use the headroom leave half of its inodes.
//   - More free space never allows less.
package headroom
