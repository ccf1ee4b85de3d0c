// Package simulation tests roster changes under faults. It runs the real packages membership (with
// memberlist), replication and lifecycle together, in memory and on simulated time.
//
// This package is not a public API and may change in any release.
//
// It simulates the network, the disks and the process that restarts a node. A removed node's archive is
// discarded instead of merged, clocks are exact, and programs end before tombstones are purged. Package
// replication/model covers those.
//
// # Programs
//
// A random program forms a cluster of three to five members, with or without --cluster-size and a
// replica. It then grows the cluster, replaces a member, makes members leave, forgets one, lets one
// rejoin, or wipes the only seed. Up to three faults follow, each right after a random step of that
// change. A step is a saved promise, proposal, roster or synced state, or a pull for a catch-up.
//
// A fault is a crash, a network partition, a node that receives no records, a full, failed or hung disk,
// or the permanent loss of one machine. Clients read, write, delete and update a head throughout.
//
// A wiped seed meets no fault until it has joined, because a seed that reaches no member is allowed to
// bootstrap a cluster.
//
// The scripts in scripts_test.go force orders of events that random programs rarely reach. The system tier
// plants bugs in the product, and requires that a script detects each.
//
// # Checked properties
//
//   - Safety: no read at the default level misses an acknowledged write or returns a deleted key, and the
//     acknowledged heads form one chain.
//   - Recovery: once the temporary faults have ended, the cluster serves all requests without any help. It
//     reaches a healthy roster with at most a plain forget.
//   - Leaving: while the working nodes are a majority, a leave stops writes for at most 15 s, and finishes
//     or is cancelled. A leave never removes the majority of nodes that worked when it was requested.
//
// Recovery is required only if no more members were lost than every roster on the way tolerates. A member
// that was removed without leaving counts as lost. The test logs how many programs have lost more.
//
// # Repeating a failure
//
// A failure prints its seed and the story of the program. The seed fixes the operation and the faults, but
// not the timing of memberlist, the network and the clients. Repeat a seed 200 times, which reproduces
// most failures. With -logs, the nodes log too.
//
//	go test ./node/internal/lifecycle/simulation -run 'TestRandomPrograms/^1234$' -programs 1235 -count 200 -failfast
//	go test ./node/internal/lifecycle/simulation -run TestRandomPrograms -programs 5000 -timeout 2h
package simulation
