// Package redis is a minimal Redis protocol client for consistency checks and benchmarks. It
// returns each reply unchanged, never retries, and uses very little CPU time. Applications should
// use a regular Redis client library instead.
//
//	c := redis.NewConn(conn)
//	reply, err := c.Do("SET", "foo", "bar", "NX")
package redis
