// Package pubsub delivers published messages to subscribers on all nodes, without disk or
// consensus. Its promise is that a subscriber receives every message or is disconnected.
//
// Packages redis and api serve the clients, and package peer carries the requests between nodes.
//
// # Terms
//
//   - scope: the key prefix of a client's token. Each scope has separate channels.
//   - origin: a random number that identifies a publishing process. Each origin numbers its messages
//     from 1. A process takes a new origin after 20 seconds without a message.
//   - position: the highest number of an origin that a node has processed.
//   - quorum: a majority in the roster, and in each of its proposed successors.
//   - survey: a request to a quorum for their positions.
//   - lease: the period for which a node may keep its subscribers.
//
// # Protocol
//
// A publishing node numbers the message, delivers it to its own subscribers, and queues it for
// every live node. Each queue is sent in order, one batch at a time. The publication succeeds if
// a quorum acknowledges it within four seconds. It waits for the other members too, because their
// responses contain subscriber counts, but only for a second, and not for a member that the [Monitor]
// finds lagging or silent. It never waits for a replica. A batch that fails is not repeated.
//
// A receiving node drops numbers that it has processed, and disconnects all subscribers if a number
// is skipped. That does not reveal a lost last message, so a node with subscribers also runs a
// survey twice a second, or less often in a large cluster. Any two quorums overlap, so a survey
// reports every message that succeeded before the survey started, even if its publisher has died.
// Once the node has reached all reported positions, its lease extends to four seconds after the
// start of that survey. If the lease expires, the node disconnects all subscribers. This one rule
// covers lost messages, partitions and pauses.
//
// The first subscription of a node waits for a survey of all live members and adopts its positions,
// because earlier messages are not owed to anybody. A node without subscribers runs no goroutine
// and sends no surveys.
//
// # Invariants
//
//   - If a publication starts after Subscribe has returned and succeeds, the subscriber receives
//     the message, or is closed at most four seconds after the success.
//   - A subscriber receives the messages of one origin at most once, in order and without gaps.
//     Messages of different origins may interleave differently on each node.
//   - A publication that fails with errkind.ErrUnconfirmed may have been delivered. After any other
//     error it has not.
//   - A member that has restarted has forgotten its acknowledgements. It counts toward the quorum
//     of a survey only if it started before the lease did, or so long ago that an earlier survey
//     has covered what it forgot.
//   - Quorums of different rosters need not overlap. After a change of the roster, a survey counts
//     only if it also overlaps the quorums of the earlier rosters, until all messages that could
//     succeed in them are covered; see rosterHistory. A node that becomes a member and leaves
//     again between two surveys is not noticed.
//   - No client sees the channels, messages or counts of another scope.
//   - Each scope has a budget for matching patterns, because matching holds the Hub's lock and
//     delays writes that cause keyspace notifications. Subscribers that exceed it are closed.
//   - Undelivered messages have a memory limit. Above it, the subscribers with the largest backlogs
//     are closed, and publishers never wait for a subscriber.
package pubsub
