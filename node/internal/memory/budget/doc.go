// Package budget divides a node's memory between its index, caches, queues and limiters. The packages
// that own those enforce the sizes. A new use of memory gets a field in [Budget], not a constant.
//
// # Invariants
//
//   - The shares, a full index and the idle process together fit in the memory.
//   - More memory never makes a share smaller.
//   - A share limits concurrency, not the size of a request.
//
// # Memory outside the total
//
// One request at a time may exceed a share, for example a script that allocates 48 MiB. Quiet
// applications may exceed a limiter by a quarter, and connections are limited only in number. These
// uses, garbage, and the list of keys for a joining node rely on the shares that are not full. A node
// that is sized as docs/sizing.md recommends leaves about 70 MB of the index share unused.
package budget
