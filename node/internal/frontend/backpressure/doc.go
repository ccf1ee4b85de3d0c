// Package backpressure limits the work and the memory that requests use concurrently, in any
// protocol, and divides them fairly between applications.
//
// A request acquires its cost from a [Limiter] before it starts, and releases it when it has
// finished. If the limiter is full, the request waits in a queue, which slows down its client.
// After [MaxWait] it fails with errkind.ErrOverloaded. [Limits] holds the limiters that all
// clients of a node share. A write releases its cost early if it has to wait for a database;
// see [EndAdmission].
//
// # Fairness
//
// An [Application] is the clients that share a token name. A limiter has a queue for each
// application, and a small allowance above its limit for applications that hold little. See
// [Share]. A node without tokens has only the nil Application, and therefore one queue.
//
// # Invariants
//
//   - A request waits only for a limiter or an upload pool that is full, or behind a request that does.
//   - The new requests of one application are admitted in order of arrival, so its small requests
//     cannot starve a large one.
//   - An idle limiter admits any request, even one that exceeds the limit, and a request never
//     waits for memory that it holds itself.
//   - A request that is rejected holds nothing.
//   - Bodies of unknown length never all wait for each other; see [Upload].
package backpressure
