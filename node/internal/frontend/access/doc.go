// Package access decides which keys a token reaches and how much it may store. It is the only place
// with these rules, for both HTTP and the Redis protocol.
//
// Package token parses a token's role, scope and size limit into a grant. The guards in packages
// api and redis check that the role is sufficient for a route or command. They then give the
// handler a [Coordinator] and a [Store] that consult the grant's [Policy] on every call. A handler
// therefore needs no checks of its own, and a new one is confined like all others. Unrestricted
// tokens use the same types, so every operation of a client passes through this package.
//
// Redis commands run as transactions instead of calls of a Coordinator. Each transaction carries the
// Policy, which engine.Tx consults for every key, for the size limit and for the sampling of keys.
//
// # Writes
//
// Values are written through two methods: [Coordinator.Write], and [Coordinator.Update] for a
// read-modify-write operation. Each checks the scope and the size limit. The other methods that
// change data only remove it, except for [Coordinator.Restore], which restricted tokens cannot call.
//
// # Invariants
//
//   - A policy checks stored keys, after all decoding, so no encoding of a key avoids the check.
//   - An operation on a range of keys is narrowed to the scope. It never examines other keys, so
//     neither its result nor its cursor can reveal them.
//   - An error never contains a key.
//   - A write that needs no additional disk block is never rejected because of the size limit. That
//     includes deletes and TTL changes.
//   - A rejected write has no effect.
//
// # Busiest keys
//
// Because every operation passes through this package, it also samples the keys that are read and
// written; see [HotKeys]. Operations outside the scope are not counted.
//
// # Size limits
//
// Every member stores every key, so a node compares the limit with the usage of the scope in its
// own store, plus the writes that it is coordinating. It accepts a write as long as that sum is
// below the limit. Each node can therefore exceed the limit by one value, and by the writes that it
// has not yet received from other members.
//
// The revisions of a scope count towards its usage, and a write deletes the oldest ones before it is rejected.
//
// A write of a token with eviction first waits briefly for its [Cache] to make space, and may then exceed
// the limit; see [Policy.Limit].
package access
