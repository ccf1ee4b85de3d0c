// Package indexguard keeps the index of keys and tombstones within its share of the memory.
//
// An application is the scope of a write token, or else a database, or else all other plain keys. Its keys and
// tombstones count alike. As the index fills, a [Guard] applies these steps:
//
//  1. Caches, which are scopes with eviction, may take three quarters of the memory that the other
//     applications leave. Package eviction keeps their live keys at half of that share. At the full share,
//     their new keys are rejected.
//  2. At the limit, new keys of all caches and of the largest application are rejected. A single
//     application can therefore use all of the limit.
//  3. The other applications continue in a margin of one eighth above the limit. Each of them is rejected
//     once it uses eight times what is left of the margin.
//
// Tombstones are purged early if they take more memory than is free, or a large part of a cache's share.
// If a node blocks purging, the errors for rejected keys name it; see [Guard].DescribeBlocker.
//
// # Invariants
//
//   - A write to a key that the index already has is never rejected.
//   - Replicated writes do not pass through the guard. A member at its limit reports that instead, and the
//     other nodes then treat the size of their index as their limit.
package indexguard
