// Package eviction deletes old keys of caches, which are the scopes of tokens with evict=true or evict=volatile.
//
// An [Evictor] keeps each [Cache] just below its size limit, and its live keys within the memory that package
// indexguard grants. It works in steps. A step measures the excess in this node's index, samples the keys,
// and deletes those that were written or renewed longest ago.
//
// No node is responsible for a cache, so there is no failover. A node evicts while its own clients write to
// the cache. Other members join in only if the cache stays clearly above a limit. Concurrent steps choose
// from the same oldest sixteenth of the keys, which bounds what they delete beyond the excess.
//
// # Invariants
//
//   - A key is evicted only if the innermost scope that contains it has eviction.
//   - A key without a TTL is evicted only if a token with that scope has evict=true.
//   - A step evicts keys only if deleting the revisions of the scope does not free enough.
//   - An eviction deletes the version that was sampled, and no later one.
//   - Tombstones never count as excess, because evicting more would not reduce them.
//   - A replica evicts only for the size limit of its own clients, and never because of its memory.
//   - A node evicts only while it is synced.
//   - A node does not evict while a majority of the members is live and known to have no eviction for the scope.
//
// # Goroutines
//
// [Evictor.Run] starts one goroutine for each cache.
package eviction
