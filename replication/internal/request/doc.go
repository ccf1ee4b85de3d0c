// Package request fans a request out to the replicas. It chooses the replicas to contact, collects
// their replies and enforces the deadline. Package coordinator decides which calls to make and how
// to interpret the replies; for reads it does so through a [Query].
//
// A [Request] belongs to the goroutine that serves the client. A [Sender] carries its calls to
// other nodes and to the local store, and reports unresponsive nodes to the membership. A [Writer]
// batches the writes of many requests and sends each batch to all replicas. Plain writes and the
// records of proposers wait in separate lanes.
//
// Invariants:
//
//   - A request has at most one call in flight to each replica.
//   - Writes share batches but never outcomes: each request gets its own reply from each replica.
//   - Calls hold no references to their request, which they may outlive.
//   - The View is read again after each reply, so no request misses a roster change.
package request
