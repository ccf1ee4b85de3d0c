// Package clientconn accepts and tracks the connections of a node's clients, in any protocol. It
// leaves requests to packages web and redis.
//
// A connection passes through these layers:
//
//  1. [Limiter.Listen] counts it as a [Tracked] connection, and adds TLS if the client starts a
//     handshake.
//  2. [SplitHTTP] reads its first line. The HTTP server keeps the connection if that is a request
//     line. Otherwise the Redis server receives it as a [Conn].
//
// # Eviction
//
// A connection is either waiting, when the client has to send or read next, or working, while the
// node executes a request. The servers report each change. At the connection limit, a new
// connection evicts those that have been waiting longest, so idle and slow clients cannot lock out
// others.
//
// With tokens, the limit applies to each application, and the total may be an eighth higher. One
// application can therefore neither lock out another nor evict its connections. See [Tracked.Claim].
//
// # Invariants
//
//   - A working connection is never evicted, and neither is that of another member.
//   - Sending fails if the client reads nothing for 30 s, unless the server has set another
//     deadline.
//   - Timeouts use the monotonic clock, so setting the wall clock does not affect them.
//   - A write that a client has abandoned while the node was paused or unreachable is rejected; see
//     [Interruptions].
package clientconn
