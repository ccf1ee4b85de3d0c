// Package collections checks hashes, sets, sorted sets and lists for lost and repeated writes.
//
// This package is not a public API and may change in any release.
//
// A [Workload] sends HSET, SADD, ZINCRBY, RPUSH and LPOP through all nodes, and records them in a history of
// package cmd/snakes/history. Every member is added once, so [Check] can find members that are lost or popped
// twice. Package test/faults runs the workload under injected faults.
package collections
