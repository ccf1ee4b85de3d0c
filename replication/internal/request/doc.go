// Package request fans a request out to the replicas. It chooses the replicas to contact, collects
// their replies and enforces the deadline. Package coordinator decides which calls to make and how
// to interpret the replies; for reads it does so through a [Query].
//
// A [Request] belongs to the goroutine that serves the client. A [Sender] carries its calls to
// other nodes and to the local store, and reports unresponsive nodes to the membership. A [Lane]
// groups writes into batches. The requests of a batch share one [Multicall] for each phase, and get
// a Request of their own only if their replies are unusual.
//
// Invariants:
//
//   - A request has at most one call in flight to each replica.
//   - Writes share batches but never outcomes: each write is judged by its own reply from each replica.
//   - Calls hold no references to the request of a client, which they may outlive.
//   - A grace period never fails a request: a replica that has exceeded it still counts if it replies.
//   - The View is read again after each reply, so no request misses a roster change.
package request
