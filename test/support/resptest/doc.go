// Package resptest parses RESP2 and RESP3 replies for tests of the Redis server.
//
// This package is not a public API and may change in any release.
//
// Client libraries hide the differences between reply types, and cmd/snakes/redis understands only
// RESP2. This parser preserves the type of each element, so that tests can compare replies exactly
// with those of Valkey. It shares no code with the product, and trusts the lengths that it reads.
package resptest
