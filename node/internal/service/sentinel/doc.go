// Package sentinel elects the member that Redis clients are directed to when they send SENTINEL.
//
// The master is only a routing hint. Every node accepts writes, so a wrong or outdated choice loses
// no data. The choice must still be the same on all nodes and change rarely, because client
// libraries treat every change as a failover, and some of them resend the commands that were in
// flight.
//
// Package redis implements the commands and events, and package peer carries the messages.
//
// # Terms
//
//   - term: a period during which a node's [Health] does not change and the node is not paused. It
//     has a random id.
//   - seniority: the age of a node's current term, by its own monotonic clock.
//   - choice: the master, its term and an epoch. Every message carries the sender's choice, and the
//     higher epoch wins, like the configuration epoch of Redis Sentinel.
//   - far: much farther from a majority than another ready member, by the shortest round trips in at
//     least a minute.
//   - survey: one message to every live member.
//
// # Protocol
//
// Apart from the checks for a far or lagging master, a node sends messages only while clients ask it
// for the master. [Elector.Master] then works as follows:
//
//  1. It sends a message to the master. If the master is ready and in the chosen term, and a survey
//     has confirmed the choice within the last second, that is the result.
//  2. Otherwise it runs a survey, which a majority must respond to. If the master did not respond in
//     step 1, each member also tries to reach it.
//  3. The master stays if any member reached it, its term is unchanged and no member is healthier.
//  4. Otherwise the node chooses the most senior of the healthiest members that are not far,
//     increments the epoch, and starts again, which announces the choice before any client sees it.
//
// A master that is at least 10 ms from a majority also runs a survey every five seconds. If it is far,
// it closes the connections of its clients and ends its term. So does a master that another member has
// found lagging for 15 seconds, unless its predecessor was slow too.
//
// # Invariants
//
//   - A member is returned only if it responded during the call, to this node or to another member.
//   - A master is replaced only if its term has ended or no member of a majority can reach it. A
//     node that returns, or that has lost only its own link to the master, therefore causes no
//     failover.
//   - A restart, a pause, a drain and the loss of readiness or of the majority all end a term. So
//     does being replaced as the master, which covers outages that are too short for the node to
//     notice.
//   - No wall clock is used. Seniority only selects a successor, so an error in it cannot make
//     nodes disagree.
//
// Nothing is persisted. Two nodes can elect different masters concurrently. They then agree on one
// of them in the survey that announces their choices.
package sentinel
