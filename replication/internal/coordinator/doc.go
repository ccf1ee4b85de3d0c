// Package coordinator executes client requests against the replicas of a key, like the coordinator
// in Dynamo. It implements reads, plain writes, updates (read-modify-write and compare-and-swap),
// lists, backups and restores. Package request sends the messages, package quorum decides whether a
// consistency level is met, and package repair updates replicas that missed a write. The file
// replication/DESIGN.md explains the protocols.
//
// # Terms
//
//   - plain write: a Put or Delete, which does not depend on the current record. It is either
//     probed or optimistic, see write.
//   - update: an operation that computes the next record from the current one. A proposer commits
//     it by consensus.
//   - shared round: one query and one batch of records for the plain writes, or the updates, of many
//     keys. A write with unusual replies continues on its own, see share.
//   - committed: stored by a majority.
//   - preempted: rejected by a replica that has a newer record or has promised a higher ballot.
//
// Package version defines dot, root and ballot.
//
// # Invariants
//
//   - Only coordinators assign versions to client writes. A replica never changes the version of a
//     record.
//   - A read returns no record that a later read at the same level could miss. It first writes the
//     record to as many replicas as the level needs (read repair).
//   - A read only joins a round that has not been sent, see readRound and readProposal.
//   - No write that a majority acknowledged is ordered between the record that an update read and
//     the record that the update wrote.
//   - An update takes effect at most once. It only joins a round whose prepare messages have not
//     been sent, so it sees every write that a majority had acknowledged before it started. A kept
//     ballot is the exception: its record is rejected if there was such a write, see Series.
//   - A write gets no version or ballot after the deadline of its request, see kv.Deadline. Long
//     operations extend the deadline only through kv.NextStep, which stops them if the client has left.
//   - An offered record is never sent without its offer before a peer has taken it, see offer.go.
//   - A probed write takes effect at most once. An optimistic write can take effect twice, and so can
//     a probed write that continues as an optimistic one, see write.escapesProbe.
package coordinator
