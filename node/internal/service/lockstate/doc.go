// Package lockstate defines the value of a lock and the rules for changing it. The Go client and the
// node share it. It does no I/O, and depends only on the standard library.
//
// A lock is one key, which is changed only by atomic updates. Usually a node makes them on behalf of
// a client, see package lockqueue. A direct client makes them itself with conditional writes. Users
// of semaphores and clients that cannot reach the lock routes are direct.
//
// # Invariants
//
//   - A holder is replaced only after its ID and count of renewals have stayed the same for its TTL,
//     on the monotonic clock of one observer. The holder counts its TTL from before its write.
//   - An observer that has seen a holder, and finds the key missing before its expiry time, does not
//     write the key for that holder's TTL. See [Witness]. To any other observer, a missing key is free.
//   - Only committed values are observed. A failed renewal can leave a count on one replica that a
//     later renewal uses again.
//   - Each write that restarts a TTL changes the count. Nodes start it at a random number, because
//     clients may reuse an ID.
//   - Only a grant or a renewal extends the life of a held lock's key. The key outlives the TTL by at
//     least a minute. Its expiry time never shortens an observation, because a clock error of seconds
//     could then give two holders.
//   - A node takes tokens from the wall time on which the members agree, and lets a free lock's key expire
//     only a minute after that time has passed the token. A direct client takes tokens from its own clock,
//     so it removes the key's TTL when it releases the lock.
//   - State.Waiting and State.Awaited are hints. They delay a grant for a bounded time, and never
//     allow one.
//
// # Order of waiters
//
// Each node lists its first waiter in the value, by its arrival in cluster time. The first node in
// that list takes a free lock immediately, and lists its next waiter in the same write. The others
// allow turnTime for each entry ahead of theirs, and then drop those entries as stale.
//
// Direct clients ignore the list, and are slower than nodes. If State.Awaited is set, nodes
// therefore leave the next turn to them, unless they have had the last one. A node also sets that
// flag for a direct client whose write has lost a race.
package lockstate
