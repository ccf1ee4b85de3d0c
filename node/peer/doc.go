// Package peer implements both ends of the traffic between nodes. A Client implements
// replication.Peers, a Server provides the matching routes, and a LinkProber diagnoses why two
// nodes cannot reach each other.
//
// The package is meant only for the other packages of a node and may change with them. Its wire
// format must stay compatible, because nodes of two releases can run in one cluster.
//
// Package replication defines the meaning of the requests, and package membership decides which
// nodes may send them. Package web enforces the limits that apply to every sender, whether or not
// it is a node.
//
// # Terms
//
//   - batcher: the queue for one kind of call (writes, lookups, fetches or promises) to one node.
//   - batch: writes or lookups that are sent to one node together.
//   - pipeline: a connection between two nodes that was upgraded from HTTP and carries batches as
//     frames.
//   - link: the network path to another node and back. A cause is the reason why a link does not
//     work; see LinkProber.
//
// # Invariants
//
// Between nodes:
//
//   - A request takes effect only on the node that it is addressed to, and a response counts only
//     if it comes from that node.
//   - Before the caller sees a response or a remote error, this node has merged the roster state
//     that the other node had after handling the request. If the merge fails, the call fails.
//   - The clock has observed the timestamps in a response before the caller sees them.
//   - With a secret, a request under /-/peer/ gets only a 403 unless it arrived over TLS from the
//     node that it names as its sender. Likewise, no request is sent to a node that has not proven
//     its identity; see package secret.
//
// For calls that share a batch:
//
//   - A lookup returns the other node's state from after the lookup started, and a write is
//     acknowledged only once it is durable there. Calls share requests, never responses.
//   - Each call has its own outcome and its own deadline, and does not affect the other calls.
//   - A call that was not sent fails with replication.ErrNotSent and does not count as a failure of
//     the other node.
//   - A pipeline is only an optimization. Anything that it fails to deliver is sent as an HTTP
//     request.
//
// # Protocol
//
// Requests under /-/peer/ are POSTs with compact bodies, except for the request that opens a
// pipeline. messages.go describes each request once, and the Client, the Server and both directions
// of the codec follow that description.
//
// Writes and lookups go through batchers. A lone call is sent immediately, and calls that arrive
// while a batch is in flight are sent with the next batch. Batches travel on pipelines; see
// client_pipeline.go.
//
// Headers identify the sender, its cluster and the intended receiver. A node rejects requests that
// are addressed to another node or come from a removed node. Only roster messages are accepted from
// any node, and package membership decides how to respond to them.
//
// # Failure handling
//
//   - If the other node is down, hangs, sends invalid responses, is not the expected node, or
//     speaks a different protocol, the call fails with an error that names the problem. The call's
//     context bounds the wait.
//   - A closed idle connection causes no error. Every request is idempotent, so the transport
//     retries it.
//   - If the other node fails to prove its identity, this is logged once, with the likely reason.
//     Failed handshakes on the accepting side are logged at debug level, because anyone can cause
//     them.
//   - If the other node is unresponsive, a batch blocks later batches for 950 ms and times out
//     after 10 s. When the queue for a node is full, further calls are rejected immediately, and
//     catch-up delivers the records later. Calls to other nodes are unaffected.
//
// # Files
//
// In dependency order: linkprober, server_pipeline, server, link, client_pipeline, client, batcher,
// sentinel, messages, codec, hello, connections, segments.
package peer
