// Package aside handles the archives in the directory aside/ of a node, which package disk creates.
//
//   - [Merger] rewrites the records that exist only in an archive.
//   - [Keeper] measures the archives, and frees the space of spare ones.
//   - [DiskWait] delays the rejoining of a removed node until its disk works.
//
// An archive is spare if the members had vacated the seat of its node, or if it is the partial copy of a learner that
// was returning from such a vacancy. A node often learns of its removal from a rejected request, which has no reason.
// It therefore marks the archive with its former id, and looks that id up in the roster after it has rejoined.
// Archives without the mark are never spare.
//
// # Invariants
//
//   - Nothing is deleted unless the disk is nearly full, or a later vacancy has left a newer archive. After an
//     accidental flush, a spare archive may be the last copy.
//   - Nothing is deleted while a majority is unreachable, or a database is suspect.
//   - A record is deleted only if it is readable, and a majority has seen its write. The merge skips such records,
//     so a crash at any point loses no value that only this node had.
//   - The directory of an archive remains, because the merge of older archives depends on it.
package aside
