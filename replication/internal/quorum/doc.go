// Package quorum decides which nodes count as replicas and how many of them are enough. A [View]
// lists the members at one moment. From a View, a [Level] and the state of each replica, a [Rule]
// computes whether a request has succeeded, can still succeed, or has failed. Other packages send
// the requests.
//
// The rules are pure functions with no goroutines, clock or network access, like those in the
// quorum package of etcd's raft.
//
// Invariants:
//
//   - During a roster change several rosters may be in force, and a level is met only if it is met
//     in each of them (joint consensus in Raft). The two sides of a partition therefore never both
//     succeed.
//   - N comes from the roster, never from the set of live members.
//   - Learners never count, and so replicas never do. In a cluster, the only request that
//     succeeds without a member is a read at level one on a synced replica.
package quorum
