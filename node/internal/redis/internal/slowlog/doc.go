// Package slowlog keeps a node's most recent slow Redis commands in memory, for SLOWLOG.
//
// Each entry records the grant of its client, because arguments contain keys and values. A viewer
// receives only the entries of clients whose keys it may read. A monitor token receives all entries,
// but without their arguments.
//
// # Invariants
//
//   - Deciding that a command is not slow takes no lock and allocates nothing.
//   - An entry holds at most 32 arguments of about 128 bytes each, as in Redis.
//   - No entry holds a token, because the caller passes such arguments through [Redact].
package slowlog
