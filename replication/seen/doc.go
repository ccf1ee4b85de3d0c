// Package seen implements exact sets of writes.
//
// A [Set] holds dots (see package version). For each origin it stores a base, which represents all
// counters from 1 to the base, and ranges of counters above it. A node adds every dot that it has
// applied, or has discarded because it had a newer record. Comparing two sets therefore shows
// exactly which writes one node has and the other lacks, without reading any keys. Because an
// origin's counters are consecutive, a set needs only a few numbers per origin, however many writes
// it represents.
//
// While a node catches up key by key, writes arrive in arbitrary order and can leave as many ranges
// as there are keys. Operations therefore take time logarithmic in the number of ranges, unless
// they need to visit all of them. Adding a dot copies a few tree nodes, and a clone shares the
// whole tree.
//
// Sets only grow. Union is commutative, associative and idempotent, so the order and number of
// exchanges between nodes do not matter.
//
// The structure is the node clock of Gonçalves et al., "DottedDB: Anti-Entropy without Merkle
// Trees, Deletes without Tombstones", SRDS 2017, section III. Ranges replace the paper's bitmap, so
// a burst of writes that overtakes one lost write costs one range instead of one bit per write.
//
// # Invariants
//
//   - Two sets with the same dots are deeply equal, however they were built: ranges are never
//     adjacent, and the first range starts at least two above the base.
//   - Counters start at 1, so no set contains counter 0.
//   - [Set.Hash] depends only on the dots. It is updated incrementally, because each origin and
//     each part of its ranges contributes independently. [Set.Checksum] iterates over all ranges in
//     order, and is the same in all releases.
package seen
