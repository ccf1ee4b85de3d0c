// Package backpressure limits the work and the memory that requests use concurrently, in any
// protocol.
//
// A request acquires its cost from a [Limiter] before it starts, and releases it when it has
// finished. If the limiter is full, the request waits in a queue, which slows down its client.
// After [MaxWait] it fails with errkind.ErrOverloaded. [Limits] holds the four limiters that all
// clients of a node share.
//
// # Invariants
//
//   - Waiting requests are admitted in order of arrival, so small requests cannot starve a large
//     one.
//   - An idle limiter admits any request, even one that exceeds the limit.
//   - A request that is rejected holds nothing.
package backpressure
