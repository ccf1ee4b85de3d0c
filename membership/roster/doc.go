// Package roster implements consensus on which nodes should be in the cluster.
//
// This package is not a public API and may change in any release.
//
// A [Roster] is the set of nodes that count toward N, the number from which quorums are computed.
// It consists of two grow-only sets of node ids, added and removed. A removed id never returns. A
// [Ledger] is one node's durable copy of the roster in force, together with its state in the
// consensus protocol. The package opens no sockets; the caller delivers [Message] values between
// ledgers.
//
// # Terms
//
//   - roster in force: the roster that a node uses. Its members are the ids that were added and not
//     removed.
//   - base: the roster that a change applies to.
//   - change: one step from a base to the next roster. It adds, removes or replaces one node.
//   - learner: a node that is durably recorded because it may have received records, but that the
//     roster has neither added nor removed. Recording a learner needs no consensus: a node is
//     enrolled before other nodes deal with it ([Ledger.Enroll]), and ledgers merge their learners.
//     A node remains a learner until a change adds or removes it.
//   - ballot: one attempt to decide which roster follows a base.
//
// # Deciding a change
//
// The change that follows a base is decided once, by single-decree Paxos (Lamport, "Paxos Made
// Simple", 2001) among the members of the base:
//
//  1. The proposer collects promises from a majority.
//  2. It proposes the roster that was accepted under the highest ballot, or its own if there is
//     none.
//  3. Once a majority of the base has durably accepted the proposal, the new roster is in force. It
//     spreads by gossip and with every reply between nodes.
//
// The rosters of a cluster therefore form a single chain, each a superset of the previous one, and
// a minority cannot change anything. There is no leader and no log; each base is a separate Paxos
// instance.
//
// # Quorums during a change
//
// A node that has accepted a change cannot know whether the change has come into force. It
// therefore requires a quorum in both the base and the proposed roster ([Ledger.Rosters]), as in
// Raft's joint consensus. Every reply includes the proposal that the replying node has accepted,
// and a node that learns of a proposal applies the same rule. Any majority of the old roster
// contains a node that accepted the change, so the old roster cannot be used alone once the new one
// is in force.
//
// When a change adds or removes one member, the majorities of the old and the new roster overlap.
// After a replacement they may not, so a replacement is proposed only for a member that is gone.
//
// # Invariants
//
//   - A ledger's promises and acceptances are durable before any other node learns of them.
//   - A proposer uses a ballot only once per base, but may reuse it for another base. A positive
//     reply therefore counts only for the base that it names.
//   - A ledger rejects a ballot that exceeds all ballots it knows by more than 2^32, because
//     nothing could follow the highest possible ballot.
//   - Every node in a roster that is accepted but not yet in force is either a learner or in the
//     roster in force.
//   - Within a cluster, a roster in force is replaced only by a roster that contains it.
//
// # Forced changes
//
// [Ledger.Force] lets an operator change the roster without consensus when no majority is left.
// This breaks the chain, and rosters then merge by union.
package roster
