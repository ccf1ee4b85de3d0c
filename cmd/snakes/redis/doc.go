// Package redis is a minimal RESP2 client for the consistency checker, the benchmarks and the
// import from Redis. It never retries, and uses very little CPU time. Applications should use a
// regular Redis client library instead.
//
//	c := redis.NewConn(conn)
//	reply, err := c.Do("SET", "foo", "bar", "NX")
//
// This package is not a public API and may change in any release.
//
// [Reader] is the only parser for Redis replies in snakes. Callers that need pipelining or their
// own limits use it directly. It shares no code with the server's encoder in node/internal/redis/resp, so a
// bug in the server cannot hide itself from the checker.
//
// # Invariants
//
//   - The memory used for a reply is bounded by a [Limit], whatever the server sends.
//   - After a [Refusal] or [ErrTooLarge], the whole reply has been consumed and the connection
//     remains usable. After any other error, the connection must be closed.
package redis
