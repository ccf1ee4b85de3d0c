// Package faults injects faults into clusters of real processes under load, and checks everything
// that their clients saw.
//
// This package is not a public API and may change in any release.
//
// In a round, clients of all nodes write, delete and read a few keys. A fault starts, lasts for a
// while and is healed. Then the clients stop and the cluster settles. Finally the clients' results
// are compared with the results that a correct cluster allows, and with the nodes' stored data. The
// rounds of one fault share a cluster. Its nodes purge tombstones after 20 s, or after 1 s if the
// fault cannot delay a write for longer.
//
//	go test -tags e2e ./test/faults                    one round of every sixth fault, chosen by the commit
//	CI_SAMPLE=1f29be4 go test -tags e2e ./test/faults  the sample of another commit
//	go test -tags e2e ./test/faults -run TestContendingClients -requests 200000
//	go test -tags system -timeout 1h ./test/faults     one round of each fault, and the planted bugs
//	go test -tags system ./test/faults -run TestFaults/kill -rounds 200 -seed 7 -v
//	go test -tags system ./test/faults -run TestFaults -duration 10m -timeout 10h -v | grep -o '| .* |'
//	go test -tags system ./test/faults -run TestTheCommandFindsNothingWrong -duration 1h -timeout 2h -v
//
// The last two commands print a row of results per fault, and run 'snakes check' for an hour
// against a cluster in which a node fails every 30 s.
//
// Most faults start at a random moment. Two kill a process during a rare event, the promotion of a
// member and the collection of tombstones, at a random moment after the nodes have announced it.
//
// The faults of replicas.go run with three members and two replicas, and clients on all five. They
// partition, kill, freeze and remove replicas, and shift their clocks.
//
// Twice as many faults run concurrently as there are CPUs. With -parallel 1 they do not disturb
// each other's timing.
//
// The seed is printed. Round i of -seed S equals the first round of -seed S+i, apart from timing.
// The history of a round with violations or failed requests is saved with one operation per line,
// see -histories.
//
// # Results
//
// Besides the counts of rounds, operations and violations, the row of a fault has these columns:
//
//   - failed: plain requests that failed on nodes which the fault did not affect.
//   - error window: the longest time without a successful plain read or write on such a node, as
//     mean and maximum. It is 0 if the fault affects all nodes. Requests wait for a frozen or
//     partitioned node for one grace period, but do not fail.
//   - time to recover: the time from the end of the fault until all nodes are ready and have the
//     same data, as mean and maximum.
//
// # Terms
//
// An operation is one request of a client. Its outcome is done, absent (no value was found),
// refused (no effect: 4xx, or "written":false) or unknown. Every value is written once. All clients
// of a key use the same setting:
//
//   - the default level, quorum, r=1 with w=all, or r=1 with w=1
//   - the default level, with most writes conditional on the last version seen
//   - mixed: writes and updates of one plain key
//   - in database 0, Redis commands for sessions, or for counters
//   - in database 0, mixed: writes, updates, pipelines and WATCH of both protocols on one key
//
// Victims are the nodes that a fault hits. The minority are the nodes that it leaves without a
// majority.
//
// # What must hold
//
// Package history records the operations and checks these properties, except for those about
// members and earlier rounds. The numbers are those of the invariants in replication/doc.go.
//
//   - I1: the value that a node returns at r=1 never gets older.
//   - I3, I9: the final state has every acknowledged write or a newer one. If a disk is lost,
//     writes that only its node acknowledged are exempt. No node finds that it lacks data that it
//     reported to others, unless its disk was lost or detached while it ran, see
//     histories.Circumstances.
//   - I2, I4: within 15 s all nodes are ready, see each other, and have the same digest. The nodes
//     list and serve the same versions.
//   - I5: deleted keys stay deleted, even in rounds after their tombstones were purged.
//   - I6: every response is one complete value that was written to that key, with at most two
//     versions. No version has two values.
//   - I7: at the default level or quorum, a node in the minority returns only errors.
//   - I8: nodes that are not hit count all members at all times.
//   - At the default level or quorum, a read from any node returns a value at least as new as any
//     that was acknowledged or read before the read started. With w=all and r=1, that holds for
//     acknowledged values.
//   - A refused write is never seen.
//   - Each acknowledged increment counts exactly once, and one with an unknown outcome at most
//     once.
//   - While a fault hits at most one member, the other nodes serve every default-level request before
//     its client times out.
//   - At the default level or quorum, the operations of each key are linearizable. The results count
//     repeated writes as "twice". Keys for which Porcupine times out are counted as undecided.
//
// TestCheckOfOffersUnderCommonFaults delays all links, so that writes take one round trip. It runs
// 'snakes check' during faults and a rolling upgrade, and requires that each node's offers are taken
// between the faults.
//
// TestCollectionsUnderFaults has a separate workload, whose properties collections.Check
// lists.
//
// # What is measured
//
// The error window of a round is the longest time without a successful plain write, or a successful
// plain read, at any one node that was not hit. Failed counts the requests at those nodes that got
// an error or no response. The time to recover lasts from healing the fault until all nodes are
// ready and store the same data.
//
// # Testing the checker
//
// Each violation has a kind, its history.Anomaly. The table bugs lists defects, each with the
// anomalies that follow from it. TestEachPlantedBugIsFound builds snakes with one defect at a time,
// and requires one of those anomalies within a number of rounds. TestCheckFindsEachPlantedBug
// requires the same of 'snakes check'. Other violations are counted in the log, but neither pass
// the test nor stop the search.
//
// The table messageBugs lists defects of pub/sub that cause a gap, a duplicate or reordering.
// TestCheckFindsEachPlantedBugInMessages requires that 'snakes check' finds them.
//
// A failed request or a slow recovery never counts, because a busy machine causes both. Defects
// that only affect availability must cause a history.Outage, in which a node fails all
// default-level writes while it keeps acknowledging quorum writes.
//
// The controls are an unmodified build, and one that rejects 2% of all PUTs with status 503. Under
// six types of fault, neither checker may report an anomaly for them that would count for any
// planted bug.
//
//	go test -tags system -timeout 1h ./test/faults -run Planted -v
//
// TestWhichSettingsAreLinearizable looks for counterexamples for the settings that
// node/docs/reference/guarantees.md does not describe as linearizable.
//
// # Requirements
//
// The tests need Linux and root: iproute2 and TUN devices for networks, loop devices and e2fsprogs
// for disks, and strace for failing system calls. A test whose requirements are missing is skipped,
// or fails with CI=true. Networks are namespaces whose packets pass through a relay of package
// cluster. For clock faults the test binary itself runs as the node, because nothing else can shift
// the clock of a Go program.
//
// Package power tests power cuts of a single node, and replication/model tests the protocol with
// simulated time and messages.
package faults
