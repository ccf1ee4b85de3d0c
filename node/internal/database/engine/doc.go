// Package engine runs strictly serializable transactions on the keys of one numbered database. It is a layer
// above the coordinator, and knows nothing about Redis commands.
//
// # A plain commit
//
// Each database has one special record, its head, which nodes replace by compare-and-swap on a majority. The head
// holds the state of the database and its latest writes, which are called entries. The value of a key is its entry,
// or else its own record. One update of the head therefore commits writes to many keys.
//
// On each node, one goroutine runs the transactions of a database. This lane takes all queued transactions, and
// runs them in one round:
//
//  1. Execute them on the head and the local records (round.go, tx.go).
//  2. Confirm the records that were read with a majority. If any differs, execute again (read.go).
//  3. Commit the next head with the new entries, and reply. If another node was first, start again (commit.go).
//  4. Copy each committed entry to the record of its key. That copy is a write-back (writeback.go).
//  5. Trim the entries that a majority has stored from a later head.
//
// A round without writes confirms the head with a quorum read instead of committing. A crash needs no special
// handling: the next node reads the head and continues.
//
// Each transaction that writes gets a stamp, its position in the database. Stamps increase, and stay close to the
// wall time in nanoseconds. The version of a write-back contains its stamp, so the latest write of a key wins.
//
// # Optimizations
//
//   - Consecutive commits of a node share one ballot. A write-back can be a rider, which shares the messages and
//     the sync of a later head.
//   - The clients of [Engine.Update] need the version of a record. The lane that has committed their values writes
//     these back immediately, in one write-through for the whole round (writethrough.go, forwardreceipts.go).
//   - The only client of an idle lane runs its round inline, in place of the lane's goroutine (inline.go).
//   - A lane with coverage, the proof that its node has every write-back, skips step 2 (coverage.go).
//   - On long links or slow disks, a read-only transaction is usually a direct read. It runs outside the lane, and
//     confirms its records together with the head (direct.go).
//   - While nodes compete, one member is appointed as the owner for a term. The other lanes forward their queues
//     to it in batches, and a mark in the head shows that a batch has written. Any node can still commit at any
//     time, so safety does not depend on who the owner is (forward.go, owner.go, takeover.go). A busy member is the
//     owner even without a rival, so that rare and distant writers need no round (forwardplan.go, distant.go).
//   - A client that accepts stale values makes a local read, which needs neither a transaction nor a majority
//     (package store).
//   - A page of a listing comes from the index of a node with coverage, which may be the owner (scan.go, ownerlist.go).
//   - An entry that changes only an expiry time may omit its value (omit.go).
//   - A transaction whose file is slow to arrive has a miss. It waits outside the lane, and runs again (prefetch.go).
//     With many such files, it gets a preload, after which it deletes them without reading (preload.go, delete.go).
//
// # Other terms of the engine
//
//   - lineage: the ids of the recent heads, which reveal the outcome of an overtaken commit. A handover keeps the
//     last id of a writer for longer (outcome.go).
//   - floor: the stamp of the last flush. Records at or below it count as missing (sweep.go).
//   - tree: the pages of one large collection. They are records with a common key prefix (pages.go).
//   - name record: the whole name of a shortened key. It is stored like a page (names.go).
//   - waiter: a transaction that runs again when one of its keys changes (waiters.go).
//   - hold: popped elements that return to their key unless the reply reaches the client (holds.go).
//   - poll: one run of a waiter by the owner (forwardwait.go).
//   - pin: a mark in the head that keeps all entries there while a backup takes its snapshot (pin.go).
//   - exclusive run: a round for one large transaction, with higher limits and without a deadline. A reservation in
//     the head makes all other transactions of the database wait for it (exclusive.go).
//   - allowance: disk space that a removal earns, and that may be used even if space has run out (space.go).
//   - read retry: a round without a commit, for the reads of one that has lacked disk space (fulldisk.go).
//
// # Structure
//
// Package head defines the format of the head, and package store reads outside of transactions. The catalogue and
// recovery in package admin use [AdminTx], and maintenance calls them back through [Lifecycle]. The operations on one
// key for package router (key*.go) are ordinary transactions, which know neither lanes nor rounds.
//
// The state that outlasts a round is divided between types that do not know the lane:
//
//   - cache: the values and pages that the lane has used.
//   - coverage: the write-backs that this node is known to have.
//   - writeBacks: the entries that are being stored, and those that a majority has.
//   - waiters: the blocked requests. A waiterPass serves them through the three methods of waiterHost.
//   - releases and redeliverer: the two ends of a hold. The holds themselves are part of the head.
//   - allowances: the space that each scope may use when space has run out.
//   - turns: when the next exclusive run may start.
//   - competition: what the lane has seen of the clients of other nodes.
//
// A round gets pointers to them, but not to its lane, and keeps what a rollback discards in its pass. The
// effects of a pass on waiters, releases and allowances last only if its round succeeds, see lane.adopt.
//
// # Invariants
//
// Package head has A1, package store A16, and package admin A7, A17 and A18.
//
//   - A2: only entries of a committed head are written back, within a deadline. A late write-back loses,
//     because its version is lower than that of any later write.
//   - A3: an entry leaves the head only when a majority has its write-back, so step 2 finds it.
//   - A4: a round that has read a record with a stamp above its head must commit. That fails if a newer head
//     exists, so no result mixes two states.
//   - A5: a transaction whose commit may have succeeded never runs again.
//   - A6: a value expires only through a transaction that commits its deletion.
//   - A8: every tree belongs to a key or has a garbage marker, which is committed with the change that
//     has dropped the tree.
//   - A9: a write-back loses only against a later write of its database. A creation starts above the records
//     of all members, and an entry that still loses gets a higher stamp before it may leave the head.
//   - A10: a batch runs only in the term that it names, and its writes are committed with its mark. Its sender runs
//     it again only if the owner has reported no effect, or if the term has ended without that mark.
//   - A11: an entry omits its value only if a majority has a write-back with that value, and all later write-backs
//     up to the entry have it too.
//   - A12: waiting never renews the deadline of a write whose client has left. For an exclusive run, that deadline
//     applies to the reservation.
//   - A13: a round skips step 2 only for keys of which this node has every write-back that has left the heads.
//   - A14: a direct read returns the values of a committed head, and no later head that was committed before the read
//     began has changed its keys.
//   - A15: a page that one node lists combines the entries of a head, which a majority has confirmed after the request
//     began, with records that include every write-back that has left the heads up to that one.
//   - A19: a stray, which is a plain record that reaches a database nevertheless, changes no transaction. It
//     becomes a conflicting value (strays.go).
//
// The model in model_test.go checks the invariants of all layers under faults, and finds a planted bug for each.
//
// # Goroutines
//
// [Engine.Run] starts one goroutine for the maintenance of each database, and one for strays. A lane starts with its
// first transaction, and has one more goroutine for each write-back, batch or catch-up in flight. [Engine.Close] stops
// the lanes.
//
// The maintainer of an idle database sleeps until its head changes or one of its keys expires (dormant.go). All
// maintainers share one scan for expired keys (expiredkeys.go). An idle lane releases the heads that it has decoded,
// and gets a tick only every few seconds (idle.go).
package engine
