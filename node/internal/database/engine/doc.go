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
//   - The clients of [Router] need the version of a record. The lane that has committed their values writes these
//     back immediately, in one write-through for the whole round (writethrough.go, forwardreceipts.go).
//   - The only client of an idle lane runs its round inline, in place of the lane's goroutine (inline.go).
//   - A lane with coverage, the proof that its node has every write-back, skips step 2 (coverage.go).
//   - On long links or slow disks, a read-only transaction is usually a direct read. It runs outside the lane, and
//     confirms its records together with the head (direct.go).
//   - While nodes compete, one member is appointed as the owner for a term. The other lanes forward their queues
//     to it in batches, and a mark in the head shows that a batch has written. Any node can still commit at any
//     time, so safety does not depend on who the owner is (forward.go, owner.go, takeover.go). A busy member is the
//     owner even without a rival, so that rare and distant writers need no round (forwardplan.go, distant.go).
//   - A client that accepts stale values makes a local read, which needs neither a transaction nor a majority
//     (local.go).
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
//   - pin: a mark in the head that keeps all entries there while a backup takes its [Snapshot] (pin.go).
//   - exclusive run: a round for one large transaction, with higher limits and without a deadline. A reservation in
//     the head makes all other transactions of the database wait for it (exclusive.go).
//   - allowance: disk space that a removal earns, and that may be used even if space has run out (space.go).
//   - read retry: a round without a commit, for the reads of one that has lacked disk space (fulldisk.go).
//
// # Structure
//
// [Databases] combines four parts. Each depends only on those above it:
//
//   - [Store] reads heads and records outside of transactions.
//   - [Engine] runs transactions, and is the only part that knows lanes and rounds.
//   - [Recovery] checks, repairs, snapshots and restores databases (recovery*.go).
//   - [Catalogue] creates, converts, lists and drops databases, and knows which exist (catalogue*.go).
//
// The last two use the engine only through the interface transactor. In the other direction, the engine's
// maintenance finishes creations and drops through the interface lifecycle. [Router] uses all parts to offer the
// coordinator's interface for the keys of both kinds of database (router*.go).
//
// Within the engine, the state that outlasts a round is divided between types that do not know the lane:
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
//   - A1: the heads form one chain, because each replaces its predecessor by consensus. All writes of a
//     transaction are in one head. The promises for a head never expire, so this does not depend on clocks.
//   - A2: only entries of a committed head are written back, within a deadline. A late write-back loses,
//     because its version is lower than that of any later write.
//   - A3: an entry leaves the head only when a majority has its write-back, so step 2 finds it.
//   - A4: a round that has read a record with a stamp above its head must commit. That fails if a newer head
//     exists, so no result mixes two states.
//   - A5: a transaction whose commit may have succeeded never runs again.
//   - A6: a value expires only through a transaction that commits its deletion.
//   - A7: a database accepts transactions only after a majority, and every node that could write a plain record under
//     its prefix, has stored the head and finished those writes. From then on, none of them starts another one.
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
//   - A16: a local read returns a record, or an entry of a head that is known to be committed. It returns no value that
//     has expired, or that is at or below the floor of the local head.
//   - A17: a conversion starts only when every node has every plain write of the database, and no value changes
//     until it has finished. Any majority therefore has all values, and all conflicts have been detected.
//   - A18: a creation leaves a node out only if it has announced that it runs without --keys any, and no confirming
//     node has a plain record under the prefix. Above database 15, each confirming node must also see one of release
//     1.14.0. A node that may be left out asks a majority before it concludes that a head is missing. It acknowledges
//     a plain write at a majority only if every creation must find that write (catalogue_claim.go).
//   - A19: a stray, which is a plain record that reaches a database nevertheless, gets no majority and changes no
//     transaction. It becomes a conflicting value (strays.go).
//
// The model in model_test.go checks these invariants under faults, and finds a planted bug for each.
//
// # The catalogue
//
// [State] shows the life of a database. The catalogue adds these terms:
//
//   - first use: the creation of a database by a client (catalogue_use.go).
//   - claimed: a prefix that has a plain record on a majority, so that its creation needs every node.
//   - listed: a database that this node creates if it is missing. It is pending, and rejects writes, until it
//     exists or is found to have plain keys that cannot be converted yet.
//   - conversion: the creation of a database that has plain keys, which it keeps (catalogue_conversion.go).
//   - shared: database 0 while Redis clients of an earlier release may need the keys without a number
//     (catalogue_zero.go).
//   - pristine: a node that has no reason to assume that database 0 is shared.
//
// # Recovery
//
// The invariants need the records of a majority. A forced recovery without them may leave parts of transactions,
// so it marks the database as suspect until an operator restores, accepts or drops it. [Recovery.Check] finds the
// faults that are visible in its structure. A key without a readable copy fails only the transactions that read
// it, and such a head can be rebuilt.
//
// # Goroutines
//
// [Databases.Run] starts one goroutine for the maintenance of each database, and one each for recoveries, strays and
// the listed databases. A lane starts with its first transaction, and has one more goroutine for each
// write-back, batch or catch-up in flight. [Engine.Close] stops the lanes.
//
// The maintainer of an idle database sleeps until its head changes or one of its keys expires (dormant.go). All
// maintainers share one scan for expired keys (expiredkeys.go). An idle lane releases the heads that it has decoded,
// and gets a tick only every few seconds (idle.go).
package engine
