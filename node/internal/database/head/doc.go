// Package head defines the head of a database, its stored format, and the keys of the records of a database. It does no
// disk or network work. Package engine builds and commits heads, and defines the terms of that protocol.
//
// A [Head] has three parts:
//
//   - [Control] is the [State] of the database, its settings, and what the nodes need to coordinate their work.
//   - The entries are the latest writes. The value of a key is its [Entry], or else its own record.
//   - The [Holds] are popped elements whose replies are not known to be delivered.
//
// Its lineage has the ids of the recent heads, and a [Handover] keeps the last id of a writer for longer. They reveal
// whether one head descends from another (lineage.go).
//
// [Head.Record] encodes a head, and [Decode] decodes it. The content type of the record names the format, see [Type].
// Nodes of different releases read each other's heads, so a change that an earlier release must not ignore needs a new
// content type. An unknown or invalid format counts as a corrupt record.
//
// # Invariants
//
//   - A1: the heads form one chain, because each replaces its predecessor by consensus. All writes of a
//     transaction are in one head. The promises for a head never expire, so this does not depend on clocks.
//   - Goroutines share decoded heads, so only the round that builds a head may modify it. [Head.Successor] returns a
//     copy for that purpose.
//   - A record is a value of the database only if it is a write-back above the floor, see [Head.IsVisible].
package head
