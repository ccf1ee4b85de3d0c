// Package redisimport copies a database from a Redis or Valkey server or an RDB file into a snakes
// cluster, from a cluster to such a server, or between databases of snakes.
//
// One connection scans the source and reads the values in pipelines. Many connections write them to
// the cluster concurrently, so that the nodes can sync them in groups. A window limits the
// keys in flight, so that they do not crowd out other clients. The writes use the Redis
// protocol too, because it accepts any key name with the default node flags. A collection that is too
// large for one transaction is written in chunks to a temporary key, which is then renamed. A
// [Loader] does the same for the large collections in a key file.
//
// # Invariants
//
//   - Every key that the scan returns is counted in [Counts]. A key that is neither copied, expired nor
//     kept because it exists is also passed to [Config].OnSkip.
//   - A key is copied completely or fails, unless [Config].AcceptsLosses is set.
//   - A copy writes only keys of its target database. A dry run applies the same checks as the real one.
//   - A stale key is deleted only if the target had it before the copy, and the source did not show it.
//   - A key is written atomically, with its expiry time, and replaces the previous value. A copy can
//     therefore be interrupted and repeated, and a write with an unknown outcome can be retried.
//   - The source only receives commands that read. Except for streams and large collections, each
//     value is read with a single command, so it is consistent. The copy as a whole is not a snapshot.
//   - Memory usage depends on the size of single strings and members, not on that of collections.
//     It also grows by a digest for each key that the target has at the start, and for each entry
//     of the current stream.
//     Common client libraries cannot limit the size of a reply, so it uses cmd/snakes/redis.
//   - No error or note contains the password.
//
// # Failures
//
// A write that fails because a node is unreachable or has no quorum is retried on the next node,
// for up to [Config].Timeout. Losing the connection to the source ends the copy. A Sentinel and a
// replica that has not synchronized are rejected, because they lack the data.
package redisimport
