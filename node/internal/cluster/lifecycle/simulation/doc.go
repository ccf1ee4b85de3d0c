// Package simulation tests forming and roster changes under faults. It runs the real packages membership (with
// memberlist), replication and lifecycle together, in memory and on simulated time.
//
// It simulates the network, the disks and the process that restarts a node. A removed node's archive is
// discarded instead of merged, clocks are exact, and programs end before tombstones are purged. Package
// replication/model covers those.
//
// # Programs
//
// A random program starts three to five empty nodes, with or without --cluster-size and a replica. They
// have no seed, one, several, or a name. The program then starts one operation:
//
//   - It grows the cluster, replaces a member, makes members leave, forgets some, or lets one rejoin. It may
//     do so while the latest writes have reached only a bare majority.
//   - With --cluster-size, it adds members and then stops all old ones together.
//   - It wipes a tolerable set of seeds, or moves their name to a replacement or to a second cluster.
//   - It starts new nodes that cannot reach their seeds at first.
//   - It wipes a first node without seeds, which may then change its name, restart and get replicas.
//
// Up to three faults follow, each right after a random step of a roster change. A step is a saved promise,
// proposal, roster or synced state, or a pull for a catch-up.
//
// A fault is a crash, a network partition, nodes that receive no records, a full, failed or hung disk,
// or the permanent loss of one machine. Clients read, write, delete and update a head throughout.
//
// The random faults start only after an operation on seeds has finished. They would otherwise reach the
// limit that the manual states: a second cluster that is in use before the first contact.
//
// The scripts in scripts_test.go, forming_test.go, names_test.go and size_test.go force orders of events that
// random programs rarely reach. The system tier plants bugs in the product, and requires that a script or a
// random program detects each.
//
// # Checked properties
//
//   - Safety: no read at the default level misses an acknowledged write or returns a deleted key, and the
//     acknowledged heads form one chain. After each step, every set of synced members that could serve a
//     read includes one that stores each acknowledged write.
//   - Forming: once a member has reached a node that should rejoin, neither that node nor its replicas serve
//     the default level for a cluster of their own. A wiped first node that the members can reach never
//     does. No node bootstraps beside a silent seed. An intended second cluster never joins the first.
//   - Recovery: once the temporary faults have ended, the cluster serves all requests without any help. It
//     reaches a healthy roster with at most a plain forget.
//   - Leaving: while the working nodes are a majority, a leave stops writes for at most 15 s, and finishes
//     or is cancelled. A leave never removes the majority of nodes that worked when it was requested.
//     Members that stop gracefully never take the roster below its size.
//
// Recovery is required only if no more members were lost than every roster on the way tolerates. A member
// that was removed without leaving counts as lost. The test logs how many programs have lost more.
//
// # Repeating a failure
//
// A failure prints its seed and the story of the program. The seed fixes the operation and the faults, but
// not the timing of memberlist, the network and the clients. Repeat a seed 200 times, which reproduces
// most failures. With -logs, the nodes log too. In this directory:
//
//	go test . -run 'TestRandomPrograms/^1234$' -programs 1235 -count 200 -failfast
//	go test . -run TestRandomPrograms -programs 5000 -timeout 2h
package simulation
