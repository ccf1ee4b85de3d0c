// Package replication reads and writes keys on a quorum of nodes, in the style of Dynamo, and keeps
// the replicas consistent.
//
// This package is not a public API and may change in any release.
// The exceptions are its types and errors that appear in the APIs of the public packages.
//
// A [Node] is one node's share of this work. Its [Coordinator] serves client requests on behalf of
// all replicas of a key. It stamps a write with a version and returns when enough replicas have
// stored it, and it reads from enough replicas that the newest write is among their replies. The
// [Replica] is the storage side, which serves requests from other nodes. In the background, the
// [Monitor] exchanges status with peers, the [Syncer] pulls records that this node missed or cannot
// read, and the [Collector] drops old tombstones.
//
// The package opens no sockets and no files. It declares its dependencies as interfaces: a [Store]
// keeps records durably, [Members] lists the replicas, and [Peers] carries requests to them. The
// caller handles client protocols, limits and error formats. DESIGN.md explains the design
// decisions.
//
// # Terms
//
//   - version, dot, origin: a version is a write's position in the total order that all nodes agree
//     on. A dot identifies the write. It consists of an origin, which is a random number that each
//     process generates at startup, and a counter. See package version.
//   - roster, N: the members that should exist, including dead ones, and their number.
//   - learner: a node outside the rosters, as in Raft. It receives writes, but its replies do not
//     count toward quorums.
//   - replica: in this package, any node that stores a key, as in Dynamo. Where it is contrasted with
//     members, it is a learner that is never promoted (Member.Replica, the flag --replica). The
//     requests of other nodes call it a bystander.
//   - vacancy: an id in the roster that belongs to no node. It holds the seat of a member for which
//     tombstones are no longer kept.
//   - level, R, W: the consistency level, that is, how many replicas must take part. See [Level].
//   - superseded: the reply of a replica that already has a newer record than the one it was sent.
//   - probe: a query of a majority for the newest versions of the keys in a batch of plain writes.
//     A write that gets its version without one is optimistic.
//   - shared round: one query and one batch of records for the writes of many keys. A write whose
//     replies are unusual continues on its own.
//   - offer: a record that carries its own probe or prepare message, which saves a round trip among three
//     members. A peer takes or declines it. See [Offer].
//   - root: the last plain write that a value derives from. See package version.
//   - straggler: a call that is still in flight after its request has completed.
//   - promise: as in Paxos, a replica's commitment not to accept records of a key below a given
//     version. See [PromiseRequest].
//   - cluster time: the clock that expiry uses. It starts at wall time and advances steadily even
//     if the wall clocks are set. See [ClusterTime].
//   - early write: a write that may be acknowledged before a majority has it.
//   - conflicting value: a value that was overwritten by a node that had not seen it, where one of
//     the two writes was early. It is kept alongside its key. See [ConflictValue].
//   - expired value: a value whose TTL has elapsed. No later request sees it.
//   - seen set: the dots of all writes that a node has applied, or discarded in favour of a newer
//     write. See package seen.
//   - exchange: two nodes send each other their [Status], which contains the seen set and a digest.
//     The digest is a hash of all live keys and their versions.
//   - pull: a node fetches the records that it lacks from another node, page by page, and then
//     merges that node's seen set into its own. A pull is incomplete if the source could not read a
//     record.
//   - tombstone: the record of a deletion. It is stable on a node that has pulled it from every
//     other node that may hold a record. It is collected (dropped) once it has been stable for
//     Config.TombstoneAge, or for a fifth of that time if Config.PurgeEarly allows it.
//   - synced, blank: a node is synced once it has all the data it should have, and from then on it
//     counts for reads. A member saves a mark when it becomes synced. A member without the mark is
//     blank, because its data was lost, was discarded or never existed, and it must catch up first.
//     So must a member whose store has lost writes since it saved the mark; see Config.Loss.
//   - old copy: data that was rolled back, such as a disk restored from a snapshot.
//   - generation: a number that increases whenever a node discards its data. Peers ignore the
//     reports that the node made in earlier generations.
//
// # Invariants
//
//   - I1: a replica's version of a key never decreases. The Store ensures this. A coordinator
//     treats a replica that violates it like one that sends an invalid reply.
//   - I2: the order in which writes arrive does not matter. Only coordinators create versions, and
//     the higher version wins everywhere.
//   - I3: a write acknowledged by w replicas survives as long as fewer than w of them lose their
//     disks. A replica acknowledges a write only when it is durable.
//   - I4: once faults and writes stop, all replicas converge. Every write is sent to all live
//     members whose disks can accept it, not only to as many as the level needs, and the other
//     members pull it. So does a lagging member that is too far behind to be sent a write.
//     At any moment, a node that has seen a dot has its record or a newer record of the key, or
//     the dot belonged to a collected tombstone. If a disk violates this rule, the nodes detect
//     it by comparing digests.
//   - I5: deleted keys stay deleted. A tombstone is a record like any other, and is dropped only
//     when no older write of the key is stored or in flight anywhere.
//   - I6: a value is exactly the bytes that one Put wrote. It travels in one Record with its
//     version.
//   - I7: the two sides of a network partition never both reach the default level or a quorum. N
//     comes from the roster, never from the set of live nodes. A level must be met in every roster
//     that may be in force, and the View is read again after each reply.
//   - I8: nothing in this package changes a roster.
//   - I9: between the record that a condition was checked against and the record that replaced it,
//     no other write is acknowledged by a majority or returned by a majority read.
//   - I10: a torn value is never returned. The Store ensures this.
//   - I11: once a read of a majority or more has reported an expired value as gone, no client
//     receives that value again.
//   - I12: an acknowledged value is current, was overwritten by a node that had seen it, or is kept
//     as a conflicting value. The exception is a value that reached a majority, if all later writes
//     of the key did too.
//   - I13: a value lives for its full TTL, whatever happens to the wall clocks, as long as the
//     machine of at least one member stays up.
//   - I14: if no write of a key is early, every write of that
//     key takes effect at most once. Reads of a majority, writes and updates are then linearizable,
//     unless clocks are far apart: a failed update whose ballot is more than FenceTime ahead can
//     outlive its promises, and a write stamped below a collected tombstone is optimistic.
//   - I15: no node stores the record of a write at a majority before a majority has confirmed its version
//     or promised its ballot. The exception is a key whose version a majority has lost to corruption.
//
// # Layers
//
// This package assembles the layers under internal and exports aliases for the types that
// applications use. Fields and methods of those types that only other layers use may change in any
// release. Each layer imports only the layers after it in this list: repair, coordinator, request,
// replica, quorum, kv, wait. Each has its own package documentation.
//
// # Goroutines
//
// [Node.Run] starts one goroutine per background task, and the Monitor starts one per exchange. All
// of them exit when Run's context is done. The Coordinator starts goroutines for shared
// rounds and for individual requests, and [Coordinator.Close] waits for their requests.
//
// # Failure handling
//
//   - Peers: a peer that rejects a call, hangs or sends an invalid reply costs only its own
//     acknowledgement. It is reported to Members, and the default level counts it as down for the rest
//     of the request: immediately if it rejected the call, and after a grace period if it hangs. A
//     request whose level depends on unresponsive peers waits for them until DefaultTimeout, or for
//     less than two seconds if this node is partitioned from the majority. A request whose level cannot
//     be met at all fails immediately. A read or a prepare that has no reply after 50 ms contacts
//     further replicas, if there are any. The default level does not wait for a lagging member; see
//     [Pace]. Nor does a write wait for a peer that is warming up.
//   - Replicas that do not vote: no request of another node waits for one, and its disk and its
//     clock affect no other node's decisions. Tombstones wait for it as for any learner.
//   - Lost writes: after a network partition, the next exchange reveals the missing writes and the
//     node catches up immediately. A single lost write is pulled after half a second. An
//     interrupted pull keeps the records that it has applied. Pulls from peers that fail, or that
//     have an unreadable record, are retried with a backoff of up to 30 seconds.
//   - Disks: a full, failing or slow disk costs one acknowledgement, whether it is local or a
//     peer's. Members report to each other when their disks can accept no more values, or no writes
//     at all; see [Disk]. A write that too few disks can accept is rejected before any replica
//     stores it. If some replicas stored a write before the problem was known, reads at the default
//     level and at quorum return the version that a majority has. A node with a read-only Store
//     coordinates no writes.
//   - Damaged records: a corrupt or unreadable record is treated as unknown, never as absent. Its
//     replica does not count for the read, and pulls the record within a second as if it had never
//     seen it. Nodes with equal seen sets but different digests pull the differing records from
//     each other. A record that is missing without a trace is logged but not copied, because the
//     key may have been deleted. A node that still differs from most members reports this; see
//     [Syncer.HasDiverged].
//   - Old copies: a node that starts from an old copy of its data could resurrect deleted keys, and
//     would count toward quorums for writes that it no longer has. Each process therefore fetches
//     every live member's [SyncHistory] of this node, before it pulls from that member and before it
//     becomes synced. If the data is an old copy, [Config.OnRollback] is called. The node must then
//     discard its data and restart as a blank node.
//   - Absent nodes: while a node is away, the other nodes keep the tombstones of all keys deleted
//     in the meantime, until it returns or is forgotten. [CollectorStats] reports how many
//     tombstones each node is blocking. Above Config.TombstoneLimit, Config.Vacate is asked to
//     replace the node by a vacancy, and the node can then return only without its data. The same
//     applies to a node that cannot write to its disk.
//   - Wrong clocks: a wrong clock misorders its own node's writes, which then win against later
//     writes or lose against earlier ones. It moves no other node's clock by more than
//     version.MaxAhead, and [Monitor.Skew] reports the difference. No key gets stuck in the future,
//     because a coordinator always stamps a write above its own record of the key. Expiry uses the
//     cluster time, which wall clocks do not affect once it has started. A node that has not
//     compared its cluster time with its peers expires nothing and leaves expiry to them.
//
// # Hazards
//
//   - An optimistic write can take effect twice. If it misses its level because of newer records or
//     promises, it is stamped again above them. A reader may then see the value, another client's
//     value, and the first value again, and the write may undo an update that had read it. I14 says
//     which writes are exempt.
//   - If a conditional write leaves a value or a deletion on only a few nodes, the next request
//     that finds it writes it again with a new version.
//   - A write that failed with WrittenUnknown may become visible later, and may win over a write
//     that was acknowledged before it. It is never rolled back.
//   - While a write is in flight, a Get may return the older value after another Get returned the
//     newer one. Only reads at level quorum or higher are guaranteed to share a replica, which
//     prevents this.
//   - If a member has an unreadable record and no other member has a copy, no blank node can become
//     synced, because it cannot know which data is missing.
//   - A node whose clock is behind by more than version.MaxAhead may stamp a write below a
//     tombstone that it has already collected. The write is lost on the nodes that still have the
//     tombstone, and then everywhere when digests are compared. If no node has the tombstone any
//     more, the write stays only on the nodes that accepted it, and the digests differ until the
//     key is written again.
//   - A node that does not know the cluster time rejects reads of values with a TTL, except at level
//     one. Such a read goes by the node's own clock, so it can return an expired value, and is exempt
//     from I11 if it reaches no majority. Updates go by that clock too, so that they can replace or
//     delete the value. A caller that reveals the value must first check the time with ExpiryAfter.
//   - A restore may resurrect a deleted key if no node remembers the deletion and the write is in
//     no seen set, because it comes from another cluster or exists only in the backup.
//   - If all members of a roster are blank, or too many are permanently gone, a blank member can
//     become synced only through [Syncer.AcceptLoss]. Data that only the missing members had is
//     then lost.
//   - A member that finds no other member to compare its data with is not synced. It serves no
//     pulls and no lookups, and serves reads only at level one, to its own clients. Old copies that
//     can reach only each other trust each other until a node with a longer memory returns. Records
//     that a new node pulled from them in the meantime stay on that node.
//   - An old copy is not detected if it lacks only promises, or writes that it had not reported to
//     any reachable member. It then counts toward quorums without them, so a read or a conditional
//     write can miss an acknowledged write.
//
// # Example
//
//	n, err := replication.New(replication.Config{
//		Store: store, State: store, Members: members, Peers: peers,
//		Clock: clock, Origin: origin, OnRollback: archiveAndRestart,
//	})
//	running.Go(func() { n.Run(ctx) })
//	...
//	receipt, err := n.Put(ctx, "foo", []byte("bar"), "text/plain", replication.LevelQuorum)
//	var missed *replication.QuorumError
//	switch {
//	case errors.As(err, &missed):
//		log.Printf("%d of %d acknowledged, written: %s", missed.Acks, missed.Need, missed.Written)
//	case err == nil:
//		log.Printf("%v is on %d of %d replicas", receipt.Version, receipt.Acks, receipt.N)
//	}
package replication
